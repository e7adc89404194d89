//! Whether the store is the member's own.
//!
//! A member writes a label into its store, and keeps that label in its [`Record`]. Each claim uses a new one, so a volume that
//! returns after its mount point was refilled isn't recognised either. A store that keeps no label is recognised by its blocks.

use std::io;

use blockraft_raft::Attachment;
use serde::{Deserialize, Serialize};

use crate::backend::Backend;
use crate::copies::held::HELD_BYTES_MAX;
use crate::copies::{Copies, Stage};
use crate::key::Key;
use crate::rows::Set;

/// What the member's directory says about its store. Later releases may append fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The label that the store had after the last claim.
    pub(crate) label: Option<String>,
    pub(crate) claims: u64,
    /// Whether the member has run on an unrecognised store since the last claim. A partial refill or a returning volume would
    /// hide that from the next start.
    pub(crate) was_emptied: bool,
    /// Whether the member has yet to catch up with the group that it was added to, and to save that state.
    pub(crate) is_joining: bool,
    /// Whether an adoption at this member has begun, and not ended with all of its blocks.
    pub(crate) is_adopting: bool,
}

impl Record {
    /// `None` for a new directory.
    pub(crate) fn decode(saved: Option<&[u8]>) -> io::Result<Option<Self>> {
        let unknown = || io::Error::other("the file `store-record` is from a newer release: upgrade this member");
        match saved {
            Some([]) => Ok(None),
            None => Ok(Some(Self::default())),
            Some([VERSION, rest @ ..]) => postcard::from_bytes(rest).map(Some).map_err(|_| unknown()),
            Some(_) => Err(unknown()),
        }
    }

    pub(crate) fn encode(&self) -> io::Result<Vec<u8>> {
        postcard::to_extend(self, vec![VERSION]).map_err(io::Error::other)
    }

    /// The label for the next claim.
    pub(crate) fn next_label(&self, member: &Attachment) -> String {
        format!("{LABEL_START}{} member {} claim {}", member.group, member.member, self.claims + 1)
    }
}

/// The group that a label names.
pub(crate) fn group_of(label: &str) -> Option<&str> {
    label.strip_prefix(LABEL_START)?.split(' ').next()
}

#[derive(Default)]
pub(super) struct Ownership {
    /// As it is saved.
    pub(super) record: Record,
    verdict: Verdict,
    /// Whether a connected voter has a recognised store.
    pub(super) has_recognised_peer: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Verdict {
    /// Also without a member, and if the saved states contain the blocks.
    #[default]
    Recognised,
    /// The store has no label to go by, and hasn't been asked for its blocks yet.
    Undecided,
    /// None of the store's copies counts until it is verified, and the store denies no block.
    Unrecognised,
}

impl Ownership {
    pub(super) const fn is_recognised(&self) -> bool {
        matches!(self.verdict, Verdict::Recognised)
    }

    pub(super) fn is_undecided(&self) -> bool {
        self.verdict == Verdict::Undecided
    }

    pub(super) fn is_unrecognised(&self) -> bool {
        self.verdict == Verdict::Unrecognised
    }

    /// A volume that returns has missed the puts with which the log would have replaced them.
    pub(super) fn may_have_torn_copies(&self) -> bool {
        self.is_unrecognised() || self.record.was_emptied
    }

    pub(super) const fn is_joining(&self) -> bool {
        self.record.is_joining
    }
}

impl<B: Backend> Copies<B> {
    /// Ties the copies to a member with `record`, whose store has `label`.
    pub(crate) fn attach(&mut self, member: &Attachment, record: Record, label: Option<&str>) {
        self.has_saved_lists = self.is_durable && !member.saves_blocks;
        // The log may grow to twice its setting.
        let logged_bytes_max = usize::try_from(member.max_log_bytes.saturating_mul(4)).unwrap_or(usize::MAX);
        self.held.bytes_max = HELD_BYTES_MAX.max(logged_bytes_max);
        self.ownership.verdict = match record.label.as_deref() {
            _ if !self.has_saved_lists => Verdict::Recognised,
            Some(expected) if label == Some(expected) => Verdict::Recognised,
            None if label.is_none() && !record.was_emptied => Verdict::Undecided,
            _ => Verdict::Unrecognised,
        };
        self.ownership.record = record;
    }

    pub(crate) const fn record(&self) -> &Record {
        &self.ownership.record
    }

    /// The member's directory now has `record`.
    pub(crate) fn recorded(&mut self, record: Record) {
        self.ownership.record = record;
    }

    pub(crate) const fn is_recognised(&self) -> bool {
        self.ownership.is_recognised()
    }

    pub(crate) fn is_undecided(&self) -> bool {
        self.ownership.is_undecided()
    }

    pub(crate) fn is_unrecognised(&self) -> bool {
        self.ownership.is_unrecognised()
    }

    pub(crate) const fn set_has_recognised_peer(&mut self, has_one: bool) {
        self.ownership.has_recognised_peer = has_one;
    }

    /// The label of a recognised store, if it has one and the saved states rely on that store.
    pub(crate) fn expected_label(&self) -> Option<String> {
        self.ownership.record.label.clone().filter(|_| self.has_saved_lists && self.ownership.is_recognised())
    }

    /// A store that should have no block says something only once the member knows all blocks that it lists.
    pub(super) fn is_identification_due(&self) -> bool {
        let without_file = self.list.rows.count(Set::Missing) + self.held.count();
        self.ownership.is_undecided() && (self.has_caught_up() || without_file < self.list.count())
    }

    /// The store has lost its label, or has none of the blocks that it should have.
    pub(crate) fn found_replaced(&mut self) {
        self.ownership.verdict = Verdict::Unrecognised;
        self.stage =
            if self.has_caught_up() { Stage::Checking { after: None } } else { Stage::Replaying { needs_check: true } };
        self.begin_inquiry();
    }

    /// The store and the record have the same label now.
    pub(crate) fn claimed(&mut self) {
        if self.ownership.is_unrecognised() {
            self.begin_inquiry();
        }
        self.ownership.verdict = Verdict::Recognised;
        self.removals.request_scan();
    }

    /// An unrecognised store becomes the member's own once it has every block. A volume that has returned is claimed once its
    /// copies are saved as missing.
    pub(super) fn is_claim_due(&self) -> bool {
        let may_claim = self.ownership.is_recognised() || self.without_durable_copy() == Some(0);
        self.ownership.may_have_torn_copies() && self.stage == Stage::Ready && may_claim
    }

    /// Whether the store should have the listed block `key`.
    pub(crate) fn expects_file(&self, key: &Key) -> io::Result<bool> {
        Ok(self.held.get(key).is_none() && !self.list.rows.contains(Set::Missing, key)?)
    }
}

const VERSION: u8 = 1;

const LABEL_START: &str = "blockraft group ";
