//! Verifies the local log after the leader's digest conflicts with it, by reading the entries back and hashing them
//! again.

use blockraft_log::{Anchor, ReadError};
use blockraft_types::{Entry, LogIndex};

use crate::contradiction::{LogCheckResult, LogContradiction};
use crate::effect::{LogReadId, RangeResult};

/// The state of a verification of the local log.
#[derive(Debug, Default)]
pub(crate) struct LogVerification {
    verification_state: Option<LogVerificationState>,
    /// An earlier digest conflict with the leader, after which the local log was verified and found intact. The member
    /// stops only if the leader sends the conflicting digest again: if the cause was faulty memory on the leader, the
    /// leader fails to write its own log in the meantime, and stops itself.
    suspected: Option<LogContradiction>,
}

#[derive(Debug)]
struct LogVerificationState {
    request: LogReadId,
    contradiction: LogContradiction,
    /// The last entry that has been read back and hashed so far.
    hashed: Anchor,
}

/// The next read of a log verification, or its result.
#[derive(Debug)]
pub(crate) enum LogVerificationStep {
    Read { request: LogReadId, first: LogIndex, last: LogIndex },
    Over(LogContradiction),
}

impl LogVerification {
    /// Starts verifying the log from its compaction point `anchor` up to the position of `contradiction`, unless a
    /// verification is already running. The log must be durable up to that position, and `contradiction.finding` must
    /// be `Intact`.
    pub(crate) fn begin(
        &mut self,
        request: LogReadId,
        contradiction: LogContradiction,
        anchor: Anchor,
    ) -> Option<LogVerificationStep> {
        if self.verification_state.is_some() {
            return None;
        }
        if self.suspected == Some(contradiction) {
            return Some(LogVerificationStep::Over(contradiction));
        }
        self.go_on(LogVerificationState { request, contradiction, hashed: anchor })
    }

    /// Handles the result of a read. Returns `None` if the check ends without a result, or if the read was for another
    /// purpose.
    pub(crate) fn read(&mut self, request: LogReadId, result: &RangeResult) -> Option<LogVerificationStep> {
        let mut verification_state =
            self.verification_state.take_if(|verification_state| verification_state.request == request)?;
        match result {
            Ok(entries) => {
                if let Some(index) = verification_state.hash(entries) {
                    return Some(verification_state.finds(LogCheckResult::Damaged { index }));
                }
            }
            // The entries were compacted meanwhile, so abandon the check. A new one starts when the leader repeats the
            // conflicting append.
            Err(ReadError::Compacted { .. }) => return None,
            Err(ReadError::Damaged { index, .. }) => {
                return Some(verification_state.finds(LogCheckResult::Damaged { index: *index }));
            }
            Err(_) => {
                let index = verification_state.hashed.position.index.next();
                return Some(verification_state.finds(LogCheckResult::Damaged { index }));
            }
        }
        self.go_on(verification_state)
    }

    /// Abandons the check because part of the log was dropped, perhaps with the contradicting entry. If that entry
    /// remains, the leader repeats the append.
    pub(crate) fn give_up(&mut self) {
        *self = Self::default();
    }

    fn go_on(&mut self, verification_state: LogVerificationState) -> Option<LogVerificationStep> {
        let LogContradiction { position, ours, .. } = verification_state.contradiction;
        let request = verification_state.request;
        let first = verification_state.hashed.position.index.next();
        let last = position.index;
        if first <= last {
            self.verification_state = Some(verification_state);
            return Some(LogVerificationStep::Read { request, first, last });
        }
        // Treat the log as intact if the digest matches, or if the conflicting entry is already compacted and can't be
        // hashed again.
        if verification_state.hashed.chain == ours || verification_state.hashed.position != position {
            self.suspected = Some(verification_state.contradiction);
            return None;
        }
        Some(verification_state.finds(LogCheckResult::Misremembered))
    }
}

impl LogVerificationState {
    /// Verifies the digests of `entries`, the next entries of the log. Returns the index of the first entry that is
    /// wrong or missing.
    fn hash(&mut self, entries: &[Entry]) -> Option<LogIndex> {
        let next = self.hashed.position.index.next();
        if entries.is_empty() {
            return Some(next);
        }
        for entry in entries {
            let next = self.hashed.position.index.next();
            let head = &entry.head;
            if head.position.index != next || !entry.body_matches_head() || !head.follows(self.hashed.chain) {
                return Some(next);
            }
            self.hashed = Anchor { position: head.position, chain: head.chain };
        }
        None
    }

    const fn finds(&self, finding: LogCheckResult) -> LogVerificationStep {
        LogVerificationStep::Over(LogContradiction { finding, ..self.contradiction })
    }
}
