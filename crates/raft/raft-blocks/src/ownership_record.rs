//! The record that a member keeps about its store, and the format of the store's label.
//!
//! The label is `blockraft group GROUP member ID claim NUMBER`, followed by "taken over" while the member runs with
//! `take_over_store`. The number rises with each claim, so a volume that returns after its mount point was refilled
//! isn't recognised.
//!
//! The file `store-record` in the Raft directory has the version 1, and then the fields of `OwnershipRecord` in
//! postcard's encoding. The record is empty in a new directory, and an old directory may lack the file.

use std::io;

use blockraft_raft::StoreAttachment;
use serde::{Deserialize, Serialize};

/// The record about the store that is saved in the member's directory. Later releases may append fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct OwnershipRecord {
    /// The ownership label that the store had after this member last claimed it.
    pub(crate) label: Option<String>,
    pub(crate) claims: u64,
    /// Whether the member has run on an unrecognised store since it last claimed one. Without this flag, the next start
    /// couldn't tell if the store was partly refilled, or the original volume was mounted again.
    pub(crate) has_run_unrecognised: bool,
    /// Whether the member has yet to catch up with the group that it was added to, and to save that state.
    pub(crate) is_joining: bool,
    /// Whether an adoption at this member has begun, and none has since completed without skipping a block.
    pub(crate) is_adopting: bool,
    /// Whether `delete_untracked` is allowed: the store was empty when the member first used it, or the caller has
    /// called `give_up_untracked`.
    pub(crate) may_delete_untracked: bool,
}

impl OwnershipRecord {
    /// Decodes the saved record. Returns `None` if the member's directory is new.
    pub(crate) fn decode(saved: Option<&[u8]>) -> io::Result<Option<Self>> {
        let unknown = || io::Error::other("the file `store-record` is from a newer release: upgrade this member");
        match saved {
            Some([]) => Ok(None),
            None => Ok(Some(Self::default())),
            // Append a zero byte, so that a record from release 0.7.0, which lacks the last field, decodes with that
            // field false.
            Some([VERSION, rest @ ..]) => postcard::from_bytes(&[rest, &[0]].concat()).map(Some).map_err(|_| unknown()),
            Some(_) => Err(unknown()),
        }
    }

    pub(crate) fn encode(&self) -> io::Result<Vec<u8>> {
        postcard::to_vec(&(VERSION, self)).map_err(io::Error::other)
    }

    /// The ownership label to write when the member next claims its store. It differs for every claim.
    pub(crate) fn next_label(&self, member: &StoreAttachment) -> String {
        let mark = if member.takes_over_store { TAKEN_OVER } else { "" };
        format!("{LABEL_START}{} member {} claim {}{mark}", member.group, member.member, self.claims + 1)
    }

    /// Whether the store's untracked files must not be deleted, because one of them may be the only copy of a block
    /// that the user wants to keep.
    pub(crate) const fn protects_untracked(&self) -> bool {
        self.is_adopting || !self.may_delete_untracked
    }

    /// Records that the member is running on a store that it hasn't claimed. Such a store may contain anyone's files,
    /// so untracked ones must not be deleted.
    pub(crate) const fn note_unrecognised_store(&mut self) {
        self.has_run_unrecognised = true;
        self.may_delete_untracked = false;
    }
}

/// Extracts the group's id from a store's ownership label.
pub(crate) fn group_of(label: &str) -> Option<&str> {
    label.strip_prefix(LABEL_START)?.split(' ').next()
}

/// Whether the member that wrote this store label last started with `take_over_store`. If that member loses its
/// directory, it probably restarts with the option still set. The option is ignored for a store with such a label, so
/// that the store isn't taken over again by accident.
pub(crate) fn is_taken_over(label: &str) -> bool {
    label.ends_with(TAKEN_OVER)
}

pub(crate) const VERSION: u8 = 1;

pub(crate) const LABEL_START: &str = "blockraft group ";
const TAKEN_OVER: &str = " taken over";
