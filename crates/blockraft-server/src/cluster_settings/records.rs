//! The references that hold the cluster's settings.
//!
//! A value lies in the catalog itself, cut into records. Unlike a block, it can't be unpinned, collected, evicted to
//! the bucket or read by its CID, and a replica has it as soon as the entry is applied.
//!
//! A writer claims a generation in the key's [`Head`], writes the parts, and then names them in the head. A later claim
//! makes that last step fail. So nobody will ever name the unnamed parts of an earlier generation, and they may go.

use blockraft_blocks::Cid;
use blockraft_catalog::Target;
use serde::{Deserialize, Serialize};

/// The record of a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Head {
    /// The latest generation: the index of the entry that had set the head before the claim.
    pub(super) claimed: u64,
    pub(super) value: Option<Stored>,
}

/// Where a value lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stored {
    pub(super) generation: u64,
    pub(super) bytes: usize,
}

/// What a member says of one key. Its record has a list of these; a member with only defaults has no record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stance {
    /// A digest of the member's own value; `None` for the default.
    pub(super) own: Option<[u8; 4]>,
    /// Whether the member can't use the cluster's value, or a part of it.
    pub(super) fails: bool,
}

impl Stored {
    /// The beginning of the names of the parts.
    pub(super) fn prefix(self, key: &str) -> String {
        format!("{PARTS}{key}/{:016x}/", self.generation)
    }

    /// The value; `None` if a part is missing, as after a later change.
    pub(super) fn join(self, parts: impl IntoIterator<Item = Target>) -> Option<String> {
        let parts: Option<Vec<Vec<u8>>> = parts.into_iter().map(|part| part.record().ok()).collect();
        String::from_utf8(parts?.concat()).ok().filter(|text| text.len() == self.bytes)
    }
}

pub(super) fn cid_of(record: &impl Serialize) -> Cid {
    Target::of_record(record).expect("heads, parts and the stances of all keys fit into a record").0
}

/// The longest value in bytes.
pub const VALUE_BYTES_MAX: usize = 4 << 20;

/// With its length, a part fills a record.
pub(super) const PART_BYTES: usize = 125;

pub(crate) const PARTS: &str = "blockraft/config-part/";

/// The node's id follows.
pub(super) const STANCES: &str = "blockraft/config-member/";
