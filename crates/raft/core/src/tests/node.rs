//! A member with its disk, as kept by the cluster harness.

use std::collections::VecDeque;
use std::vec::Vec;

use blockraft_types::{EntryMetadata, HardState, LogIndex, Membership, PersistTicket, Term};

use super::image::Image;
use crate::{Config, MessageAwaitingPersist, Raft, Snapshot, SnapshotOffer};

/// A batch on its way to the disk.
#[derive(Debug)]
pub(super) struct Write {
    pub(super) ticket: PersistTicket,
    pub(super) reset: Option<Snapshot>,
    pub(super) hard_state: Option<HardState>,
    pub(super) truncate_from: Option<LogIndex>,
    pub(super) heads: Vec<EntryMetadata>,
}

/// A member with its disk.
#[derive(Debug)]
pub(super) struct Node {
    /// `None` while the member is down.
    pub(super) raft: Option<Raft>,
    pub(super) config: Config,
    /// The state that survives a power cut.
    pub(super) disk: Image,
    /// The state that a driver can read: every batch handed out.
    pub(super) view: Image,
    /// The disk's content before its end was lost, until the member holds those entries again: acknowledged all the
    /// same.
    pub(super) forgotten: Option<Image>,
    pub(super) writes: VecDeque<Write>,
    pub(super) sealed: Vec<MessageAwaitingPersist>,
    pub(super) applied: LogIndex,
    /// The applied index that the state machine has made durable.
    pub(super) applied_durable: LogIndex,
    /// The last snapshot that the state machine took.
    pub(super) installed: Option<Snapshot>,
    /// Snapshots handed in as complete since the last reset of the log.
    pub(super) handed_in: Vec<Snapshot>,
    /// The snapshot offered to the member.
    pub(super) wanted: Option<SnapshotOffer>,
    pub(super) boots: u64,
    pub(super) commit_seen: LogIndex,
    /// The configuration in force before the last step, under which a leader commits.
    pub(super) seen_membership: Membership,
    /// For a leader: the term, the end of the log, and the commit index.
    pub(super) led: Option<(Term, LogIndex, LogIndex)>,
}
