//! Restores a member from the state on disk.

use blockraft_core::{PositionWithDigest, RestoreError, RestoredState};
use blockraft_log::{Anchor, LoadError, LogReader, LogState, LogStore, ReadError, ResetError};
use blockraft_types::{EntryMetadata, GroupId, HardState, LogIndex, Membership, NodeId, Position};
use thiserror::Error;

/// The state from which a member starts.
#[derive(Debug)]
pub struct PersistedState<'a> {
    /// The id of the member that is starting.
    pub node: NodeId,
    /// The member's group.
    pub group: GroupId,
    /// The member's log, as loaded from the store.
    pub log: LogState,
    /// The last entry that the state machine has applied.
    pub applied: Anchor,
    /// The newest configuration that the state machine knows, or the initial configuration of the group.
    pub membership: Membership,
    /// The index of the entry with `membership`; zero for the initial configuration.
    pub membership_index: LogIndex,
    /// Reads the log.
    pub reader: &'a dyn LogReader,
}

/// Why a member can't start.
///
/// The disk is unchanged.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RestoreFailure {
    /// The state machine has applied entries that are missing from the log: the log lost its tail, or belongs to
    /// another state machine, or a crash interrupted a snapshot installation: see [`reconcile`].
    #[error(
        "the state machine has applied {applied}, but the log ends at {last}; \
         a program that was installing a snapshot must call `reconcile` first"
    )]
    AppliedBeyondLog {
        /// The state machine's applied position.
        applied: Position,
        /// Where the log ends.
        last: Position,
    },
    /// The log has already dropped entries that the state machine lacks.
    #[error(
        "the state machine is at {applied}, but the log begins after {anchor}; \
         state that the state machine had confirmed as flushed is lost"
    )]
    Gap {
        /// The state machine's applied position.
        applied: Position,
        /// Where the log begins.
        anchor: Position,
    },
    /// The log's entry at the state machine's applied position isn't the one that was applied, so the log and the state
    /// machine don't belong together.
    #[error(
        "the state machine is at {applied}, but the log has another entry there; \
         a program that was installing a snapshot must call `reconcile` first"
    )]
    Conflict {
        /// The state machine's applied position.
        applied: Position,
    },
    /// The log can't be read back.
    #[error("the log of group {group} can't be read back")]
    Unreadable {
        /// The group whose log can't be read.
        group: GroupId,
        /// The log store's error.
        source: ReadError,
    },
    /// The parts of the log contradict each other.
    #[error("the log of group {group} is inconsistent")]
    Inconsistent {
        /// The group whose log is inconsistent.
        group: GroupId,
        /// The inconsistency that was found in the log.
        source: RestoreError,
    },
}

/// The result of [`reconcile`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReconciledLogState {
    /// The log wasn't changed. Either it matches the state machine, or [`restore`] will report why not.
    AsFound,
    /// The log was reset to the state machine's position.
    Reset,
}

/// Why the log couldn't be reconciled with the state machine.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LogStateAlignmentError {
    /// The log can't be loaded.
    #[error("the log of group {group} can't be loaded")]
    Load {
        /// The group whose log can't be loaded.
        group: GroupId,
        /// The log store's error.
        source: LoadError,
    },
    /// The entry at the state machine's applied position can't be read.
    #[error("the log of group {group} can't be read back")]
    Read {
        /// The group whose log can't be read.
        group: GroupId,
        /// The log store's error.
        source: ReadError,
    },
    /// The log can't be reset.
    #[error("the log of group {group} can't be reset")]
    Reset {
        /// The group whose log can't be reset.
        group: GroupId,
        /// The log store's error.
        source: ResetError,
    },
}

/// Finishes a snapshot installation that a crash interrupted: resets the log to the state machine's snapshot at
/// `applied`.
///
/// The log is reset if it ends before `applied` or has another entry there. Call `reconcile` before
/// [`LogThread::start`](crate::LogThread::start), and only if the state machine knows that `applied` came from an
/// installation, or the log knows that it [lost its tail](LogState::lost_tail). Otherwise the reset could hide an
/// undetected loss of acknowledged entries, which looks the same.
///
/// The state machine holds only committed entries. So the reset loses no committed entry: entries that conflict with
/// the state machine were never committed.
///
/// # Errors
///
/// See [`LogStateAlignmentError`].
pub fn reconcile(
    store: &mut dyn LogStore,
    group: GroupId,
    applied: Anchor,
) -> Result<ReconciledLogState, LogStateAlignmentError> {
    let state = store.load(group).map_err(|source| LogStateAlignmentError::Load { group, source })?;
    let Some(state) = state else { return Ok(ReconciledLogState::AsFound) };
    let index = applied.position.index;
    let anchor = state.anchor.position.index;
    if index <= anchor {
        return Ok(ReconciledLogState::AsFound);
    }
    if index <= state.last.position.index {
        let found = store.reader().entries(group, index, index, u64::MAX);
        let found = found.map_err(|source| LogStateAlignmentError::Read { group, source })?;
        if found
            .first()
            .is_some_and(|entry| entry.head.position == applied.position && entry.head.chain == applied.chain)
        {
            return Ok(ReconciledLogState::AsFound);
        }
    }
    store.reset(group, applied).map_err(|source| LogStateAlignmentError::Reset { group, source })?;
    Ok(ReconciledLogState::Reset)
}

/// Reads the state that a member needs to continue, and checks that the log and the state machine belong together.
///
/// Reads every entry after the applied one, and blocks meanwhile.
///
/// # Errors
///
/// See [`RestoreFailure`].
pub fn restore(persisted: PersistedState<'_>) -> Result<RestoredState, RestoreFailure> {
    let PersistedState { node, group, log, applied, membership, membership_index, reader } = persisted;
    let position = applied.position;
    let anchor = log.anchor;
    let last = log.last;
    if position.index < anchor.position.index {
        return Err(RestoreFailure::Gap { applied: position, anchor: anchor.position });
    }
    if last.position.index < position.index {
        return Err(RestoreFailure::AppliedBeyondLog { applied: position, last: last.position });
    }
    let source = LogSource { group, reader };
    let here = if position.index == anchor.position.index { anchor } else { source.point(position.index)? };
    if here != applied {
        return Err(RestoreFailure::Conflict { applied: position });
    }
    let tail = source.heads(position.index.next(), last.position.index)?;
    let active_membership = log.memberships.iter().rev().find(|(at, _)| at.index <= position.index);
    let active_membership = active_membership.filter(|(at, _)| membership_index < at.index);
    let (membership, membership_index) =
        active_membership.map_or((membership, membership_index), |(at, membership)| (membership.clone(), at.index));
    let earlier = log.memberships.iter().take_while(|(at, _)| at.index < membership_index);
    let earlier_memberships = earlier.map(|(at, membership)| (at.index, membership.clone())).collect();
    // Raise the term if the snapshot became durable before the hard state with the snapshot's term did. No vote was
    // cast in that term, because a vote is made durable before it is sent.
    let hard_state = if log.hard_state.term < anchor.position.term {
        HardState { term: anchor.position.term, voted_for: None }
    } else {
        log.hard_state
    };
    Ok(RestoredState {
        id: node,
        group,
        hard_state,
        anchor: PositionWithDigest { position: anchor.position, chain: anchor.chain },
        last: PositionWithDigest { position: last.position, chain: last.chain },
        terms: log.terms,
        applied: position.index,
        membership,
        membership_index,
        earlier_memberships,
        tail,
        lost_tail: log.lost_tail,
    })
}

struct LogSource<'a> {
    group: GroupId,
    reader: &'a dyn LogReader,
}

impl LogSource<'_> {
    fn point(&self, index: LogIndex) -> Result<Anchor, RestoreFailure> {
        let heads = self.heads(index, index)?;
        let head = heads.first().ok_or_else(|| self.missing(index))?;
        Ok(Anchor { position: head.position, chain: head.chain })
    }

    fn heads(&self, first: LogIndex, last: LogIndex) -> Result<Vec<EntryMetadata>, RestoreFailure> {
        let group = self.group;
        let mut next = first;
        let mut heads = Vec::new();
        while next <= last {
            let entries = self
                .reader
                .entries(group, next, last, READ_BYTES)
                .map_err(|source| RestoreFailure::Unreadable { group, source })?;
            next = entries.last().ok_or_else(|| self.missing(next))?.head.position.index.next();
            heads.extend(entries.into_iter().map(|entry| entry.head));
        }
        Ok(heads)
    }

    fn missing(&self, index: LogIndex) -> RestoreFailure {
        RestoreFailure::Inconsistent { group: self.group, source: RestoreError::Tail { index } }
    }
}

/// Maximum bytes of entries per log read during a restore.
const READ_BYTES: u64 = 4 << 20;
