//! The record of one client's session, and its encoding.

use std::collections::BTreeMap;

use blockraft_types::session::PENDING_COMMANDS_MAX;
use blockraft_types::{LogIndex, Position, RequestId, SessionSequenceNumber};
use serde::{Deserialize, Serialize};

use crate::outcomes::outcome::{Outcome, RecordedOutcome};
use crate::storage::record::{DecodeRecordError, decode, encode};

/// One session, with the outcomes that the client may still ask for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    /// The index of the last log entry with a command of this session. The session with the lowest index expires first.
    pub last_used: LogIndex,
    /// The lowest sequence number whose outcome the client may still need. Earlier outcomes are discarded.
    pub first_unanswered: SessionSequenceNumber,
    /// The recorded outcomes of the commands from `first_unanswered` on, at most [`PENDING_COMMANDS_MAX`].
    pub settled: BTreeMap<SessionSequenceNumber, RecordedOutcome>,
}

/// What a session has recorded about a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionLookup {
    /// The command was never executed, and may be executed now.
    Nothing,
    /// The command was already executed, with this outcome.
    Settled(RecordedOutcome),
    /// The session rejects the command with this outcome, so it must not be executed.
    Refused(Outcome),
}

impl Session {
    pub(crate) const fn opened_at(index: LogIndex) -> Self {
        Self { last_used: index, first_unanswered: SessionSequenceNumber(0), settled: BTreeMap::new() }
    }

    /// Looks up a command from the log entry at `index`, marks the session as used, and discards the outcomes that the
    /// client has acknowledged. Returns the lookup result, and the number of discarded outcomes.
    pub(crate) fn meet(&mut self, request_id: &RequestId, index: LogIndex) -> (SessionLookup, usize) {
        self.last_used = index;
        let before = self.settled.len();
        // Advance the sequence number below which outcomes are discarded. Cap it at the request's own number, so that
        // an inconsistent request id can't discard the outcome that it asks for.
        self.first_unanswered = self.first_unanswered.max(request_id.first_unanswered.min(request_id.sequence));
        while let Some(acknowledged) = self.settled.first_entry().filter(|first| *first.key() < self.first_unanswered) {
            acknowledged.remove();
        }
        let known = match self.settled.get(&request_id.sequence) {
            Some(settled) => SessionLookup::Settled(*settled),
            None if request_id.sequence < self.first_unanswered => SessionLookup::Refused(Outcome::Overtaken),
            None if self.settled.len() as u64 >= PENDING_COMMANDS_MAX => SessionLookup::Refused(Outcome::SessionFull),
            None => SessionLookup::Nothing,
        };
        (known, before - self.settled.len())
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut runs: Vec<ConsecutiveOutcomes> = Vec::new();
        for (&sequence, &RecordedOutcome { outcome, position }) in &self.settled {
            match runs.last_mut() {
                Some(run) if run.position == position && run.end() == Some(sequence) => run.outcomes.push(outcome),
                _ => runs.push(ConsecutiveOutcomes { first: sequence, position, outcomes: vec![outcome] }),
            }
        }
        encode(&SessionRecord { last_used: self.last_used, first_unanswered: self.first_unanswered, runs })
    }

    /// Decodes the output of [`encode`](Self::encode). The input is validated, so it may come from an untrusted peer.
    pub(crate) fn decode(record: &[u8]) -> Result<Self, DecodeRecordError> {
        let SessionRecord { last_used, first_unanswered, runs } = decode(record)?;
        let mut settled = BTreeMap::new();
        let mut first = Some(first_unanswered);
        for run in runs {
            let in_order = first.is_some_and(|first| first <= run.first);
            if !in_order || settled.len() as u64 + run.outcomes.len() as u64 > PENDING_COMMANDS_MAX {
                return Err(DecodeRecordError::Session);
            }
            first = run.end();
            let position = run.position;
            settled.extend(
                (0..)
                    .zip(run.outcomes)
                    .map(|(further, outcome)| (run.first.plus(further), RecordedOutcome { outcome, position })),
            );
        }
        Ok(Self { last_used, first_unanswered, settled })
    }
}

#[derive(Serialize, Deserialize)]
struct SessionRecord {
    last_used: LogIndex,
    first_unanswered: SessionSequenceNumber,
    runs: Vec<ConsecutiveOutcomes>,
}

/// The outcomes of commands with consecutive sequence numbers that were executed by the same log entry.
#[derive(Serialize, Deserialize)]
struct ConsecutiveOutcomes {
    first: SessionSequenceNumber,
    position: Position,
    outcomes: Vec<Outcome>,
}

impl ConsecutiveOutcomes {
    /// The sequence number that follows the last of these commands; `None` on overflow.
    fn end(&self) -> Option<SessionSequenceNumber> {
        self.first.0.checked_add(self.outcomes.len() as u64).map(SessionSequenceNumber)
    }
}
