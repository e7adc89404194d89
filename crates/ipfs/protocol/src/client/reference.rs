//! Named references to CIDs.

use blockraft_blocks::Cid;
use blockraft_types::Position;
use blockraft_types::frames::bounded;
use serde::{Deserialize, Serialize};

use crate::client::cid_bytes;

/// A reference with its history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    /// The current CID.
    pub current: ReferenceVersion,
    /// The previous CIDs, newest first; at most [`HISTORY_MAX`].
    #[serde(deserialize_with = "bounded::vec::<_, _, HISTORY_MAX>")]
    pub history: Vec<ReferenceVersion>,
}

/// One CID of a reference.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReferenceVersion {
    /// The CID.
    #[serde(with = "cid_bytes")]
    pub target: Cid,
    /// The position of the change that set the reference to the CID.
    pub set: Position,
}

/// A reference in a listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedReference {
    /// The name.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub name: String,
    /// The current CID.
    pub current: ReferenceVersion,
}

/// A change of a reference, carried out only if the reference is as expected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReferenceChange {
    /// The name, at most [`NAME_BYTES_MAX`] bytes.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub name: String,
    /// The CID before the change; `None` if the reference must not exist.
    #[serde(with = "cid_bytes::optional")]
    pub expected: Option<Cid>,
    /// The CID after the change; `None` deletes the reference and its history.
    #[serde(with = "cid_bytes::optional")]
    pub target: Option<Cid>,
}

/// How many versions a reference keeps pinned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct VersionRetention {
    /// The number that a user has asked for.
    pub asked: u8,
    /// The number that is actually kept: at least one for a current or former site.
    pub in_force: u8,
    /// Whether a member serves the reference as a site.
    pub is_site: bool,
}

/// The longest name of a reference or of a pin, in bytes.
pub const NAME_BYTES_MAX: usize = 255;

/// The maximum number of previous CIDs of a reference.
pub const HISTORY_MAX: usize = 8;

/// The maximum number of references in a page of a listing.
pub const REFERENCES_MAX: usize = 100;
