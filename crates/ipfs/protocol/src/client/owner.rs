//! The owners of pins: their quotas, permissions and storage usage.

use blockraft_types::frames::bounded;
use serde::{Deserialize, Serialize};

use crate::client::pin_options::PinExtent;

/// The owner, creation time and expiry of a new pin. By default the pin has no owner, is created now and never expires.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PinOwnerAndLifetime {
    /// The name of the pin's owner, if any.
    pub owner: Option<String>,
    /// When the pin expires, in milliseconds since 1970.
    pub expires: Option<u64>,
    /// For a pin migrated from another system, its original creation time in milliseconds since 1970.
    pub created: Option<u64>,
}

/// A change to an owner's quota and permissions. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OwnerUpdate {
    /// The new quota in bytes; `Some(None)` removes the quota.
    pub quota: Option<Option<u64>>,
    /// Whether the owner may share pins by giving them names that begin with `public/`; `None` leaves this unchanged.
    pub may_share: Option<bool>,
    /// Additional references that the owner may update; at most [`GRANTS_MAX`].
    #[serde(deserialize_with = "bounded::vec::<_, _, GRANTS_MAX>")]
    pub grant: Vec<String>,
    /// References that the owner may no longer update; at most [`GRANTS_MAX`].
    #[serde(deserialize_with = "bounded::vec::<_, _, GRANTS_MAX>")]
    pub revoke: Vec<String>,
}

/// An owner's quota, permissions and storage usage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ListedOwner {
    /// The owner's name.
    pub name: String,
    /// The owner's quota: the maximum sum of its pinned and uploaded bytes.
    pub quota: Option<u64>,
    /// Whether the owner may give pins names that begin with `public/`.
    pub may_share: bool,
    /// The references that the owner may update.
    #[serde(deserialize_with = "bounded::vec::<_, _, GRANTS_MAX>")]
    pub references: Vec<String>,
    /// The number of the owner's pins.
    pub pins: u64,
    /// The total size of the owner's pins, in bytes.
    pub pinned_bytes: u64,
    /// The total size of the owner's uploaded blocks that haven't been pinned since their upload, in bytes.
    pub uploaded_bytes: u64,
}

/// The result of a pin removal that leaves other owners' pins in place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OwnerRemovalOutcome {
    /// `Recursive` if any removed pin was recursive, otherwise `Direct`; `None` if no pin matched.
    pub widest: Option<PinExtent>,
    /// If the request specified no owner: the owners that still have a pin on the same root, at most [`OWNERS_MAX`].
    #[serde(deserialize_with = "bounded::vec::<_, _, OWNERS_MAX>")]
    pub spared: Vec<String>,
}

/// The maximum number of references that one owner may be permitted to update.
pub const GRANTS_MAX: usize = 64;

/// The maximum number of owners in a response.
pub const OWNERS_MAX: usize = 100;
