//! The owners of pins: their rights and their usage.

use blockraft_types::frames::bounded;
use serde::{Deserialize, Serialize};

use crate::client::pin_options::PinExtent;

/// The owner and the times of a new pin. By default it has no owner, and lasts from now on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PinOwnerAndLifetime {
    /// The owner.
    pub owner: Option<String>,
    /// The expiry in milliseconds since 1970.
    pub expires: Option<u64>,
    /// When the pin was first set elsewhere, in milliseconds since 1970.
    pub created: Option<u64>,
}

/// A change of an owner's rights. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OwnerUpdate {
    /// The new quota in bytes; `Some(None)` removes the quota.
    pub quota: Option<Option<u64>>,
    /// Whether the owner may share pins from now on.
    pub may_share: Option<bool>,
    /// Further references that the owner may move; at most [`GRANTS_MAX`].
    #[serde(deserialize_with = "bounded::vec::<_, _, GRANTS_MAX>")]
    pub grant: Vec<String>,
    /// References that the owner may no longer move; at most [`GRANTS_MAX`].
    #[serde(deserialize_with = "bounded::vec::<_, _, GRANTS_MAX>")]
    pub revoke: Vec<String>,
}

/// The rights and the usage of an owner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ListedOwner {
    /// The name.
    pub name: String,
    /// The limit for the sum of pinned and uploaded bytes.
    pub quota: Option<u64>,
    /// Whether the owner may give pins names that begin with `public/`.
    pub may_share: bool,
    /// The references that the owner may move.
    #[serde(deserialize_with = "bounded::vec::<_, _, GRANTS_MAX>")]
    pub references: Vec<String>,
    /// The number of pins.
    pub pins: u64,
    /// The sum of the sizes of the pins.
    pub pinned_bytes: u64,
    /// The bytes of uploaded blocks that no pin has held yet.
    pub uploaded_bytes: u64,
}

/// The result of a removal that spares the pins of other owners.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OwnerRemovalOutcome {
    /// The widest extent among the removed pins; `None` if there was no such pin.
    pub widest: Option<PinExtent>,
    /// After a removal without an owner: the owners whose pins of the root stay, at most [`OWNERS_MAX`].
    #[serde(deserialize_with = "bounded::vec::<_, _, OWNERS_MAX>")]
    pub spared: Vec<String>,
}

/// The maximum number of references of an owner.
pub const GRANTS_MAX: usize = 64;

/// The maximum number of owners in a response.
pub const OWNERS_MAX: usize = 100;
