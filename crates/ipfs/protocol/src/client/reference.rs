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

/// One version of a reference: a CID that it points to, or used to point to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReferenceVersion {
    /// The CID that the reference points to in this version.
    #[serde(with = "cid_bytes")]
    pub target: Cid,
    /// The log position of the change that set the reference to this CID.
    pub set: Position,
}

/// A reference in a listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedReference {
    /// The reference's name.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub name: String,
    /// The current CID.
    pub current: ReferenceVersion,
}

/// A compare-and-swap of a reference: the change is applied only if the reference points to the expected CID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReferenceChange {
    /// The name of the reference to change, at most [`NAME_BYTES_MAX`] bytes.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub name: String,
    /// The CID that the reference must currently point to; `None` if the reference must not exist.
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
    /// The number of versions that a user has asked to keep.
    pub asked: u8,
    /// The number of versions actually kept: at least one if the reference is or was served as a website.
    pub in_force: u8,
    /// Whether a member serves the reference as a website.
    pub is_site: bool,
}

/// The maximum length of a reference name or pin name, in bytes.
pub const NAME_BYTES_MAX: usize = 255;

/// The maximum number of previous CIDs of a reference.
pub const HISTORY_MAX: usize = 8;

/// The maximum number of references in a page of a listing.
pub const REFERENCES_MAX: usize = 100;
