//! A simple model of the session table, derived from committed entries, with a complete history.

use std::collections::BTreeMap;

use blockraft_catalog::{Outcome, RecordedOutcome, Session, SessionLimits};
use blockraft_types::session::PENDING_COMMANDS_MAX;
use blockraft_types::{Position, RequestId, SessionId, SessionSequenceNumber};

use crate::invariant::{Invariant, Verdict, demand};

/// The session table that every catalog must have, with the outcomes of expired sessions.
#[derive(Clone, Debug)]
pub(crate) struct Ledger {
    limits: SessionLimits,
    sessions: BTreeMap<SessionId, Session>,
    /// The outcomes of all request ids ever carried out, also of expired sessions.
    carried_out: BTreeMap<(SessionId, SessionSequenceNumber), RecordedOutcome>,
}

impl Ledger {
    pub(crate) const fn new(limits: SessionLimits) -> Self {
        Self { limits, sessions: BTreeMap::new(), carried_out: BTreeMap::new() }
    }

    /// The sessions in the table.
    pub(crate) const fn sessions(&self) -> &BTreeMap<SessionId, Session> {
        &self.sessions
    }

    /// The outcome of the command with this request id, if it was ever carried out.
    pub(crate) fn carried_out(&self, request_id: &RequestId) -> Option<RecordedOutcome> {
        self.carried_out.get(&(request_id.session, request_id.sequence)).copied()
    }

    /// Checks the outcome `said` by a member for the command of `request_id` at `position`.
    ///
    /// A command carried out for the first time has its own position; any other must repeat the first outcome.
    pub(crate) fn check_claim(&self, request_id: &RequestId, position: Position, said: RecordedOutcome) -> Verdict {
        if is_refusal(said.outcome) {
            return Ok(());
        }
        let first = self.carried_out(request_id);
        let holds = first.map_or(said.position == position, |first| first == said);
        demand(holds, Invariant::AtMostOnce, || {
            format!("{request_id:?} came to {said:?} in the entry at {position}, and to {first:?} before")
        })
    }

    /// The outcome of a command that must not be carried out; `None` if the command of `request_id` is due.
    pub(crate) fn meet(&mut self, request_id: &RequestId, position: Position) -> Option<RecordedOutcome> {
        let refused = |outcome| Some(RecordedOutcome { outcome, position });
        let Some(session) = self.sessions.get_mut(&request_id.session) else { return refused(Outcome::SessionExpired) };
        session.last_used = position.index;
        session.first_unanswered = session.first_unanswered.max(request_id.first_unanswered.min(request_id.sequence));
        session.settled.retain(|sequence, _| session.first_unanswered <= *sequence);
        if request_id.sequence < session.first_unanswered {
            return refused(Outcome::Overtaken);
        }
        if let Some(settled) = session.settled.get(&request_id.sequence) {
            return Some(*settled);
        }
        if session.settled.len() as u64 >= PENDING_COMMANDS_MAX {
            return refused(Outcome::SessionFull);
        }
        None
    }

    /// Adds the session opened by a command.
    pub(crate) fn open(&mut self, id: SessionId) {
        let session =
            Session { last_used: id.opened, first_unanswered: SessionSequenceNumber(0), settled: BTreeMap::new() };
        self.sessions.insert(id, session);
        self.expire();
    }

    /// Records the outcome of the command with this request id.
    pub(crate) fn settle(&mut self, request_id: &RequestId, settled: RecordedOutcome) {
        self.carried_out.insert((request_id.session, request_id.sequence), settled);
        if let Some(session) = self.sessions.get_mut(&request_id.session) {
            session.settled.insert(request_id.sequence, settled);
        }
        self.expire();
    }

    fn expire(&mut self) {
        let SessionLimits { sessions_max, outcomes_max } = self.limits;
        let outcomes = |sessions: &BTreeMap<SessionId, Session>| -> usize {
            sessions.values().map(|session| session.settled.len()).sum()
        };
        while self.sessions.len() > sessions_max {
            self.drop_oldest(|_| true);
        }
        while outcomes(&self.sessions) > outcomes_max {
            self.drop_oldest(|session| !session.settled.is_empty());
        }
    }

    fn drop_oldest(&mut self, may_go: impl Fn(&Session) -> bool) {
        let candidates = self.sessions.iter().filter(|(_, session)| may_go(session));
        let oldest = candidates.min_by_key(|(id, session)| (session.last_used, **id)).map(|(id, _)| *id);
        self.sessions.remove(&oldest.expect("a table over its bound isn't empty"));
    }
}

/// Whether the command was refused, without an earlier outcome.
pub(crate) const fn is_refusal(outcome: Outcome) -> bool {
    match outcome {
        Outcome::SessionExpired | Outcome::SessionFull | Outcome::Overtaken => true,
        Outcome::Created
        | Outcome::AlreadyPresent
        | Outcome::Deleted
        | Outcome::Absent
        | Outcome::Nothing
        | Outcome::SessionOpened
        | Outcome::ImportOpened
        | Outcome::ImportsFull
        | Outcome::ImportKept
        | Outcome::ImportEnded
        | Outcome::ImportExpired
        | Outcome::Linked
        | Outcome::TooManyCodecs
        | Outcome::Pinned
        | Outcome::AlreadyPinned
        | Outcome::Incomplete
        | Outcome::TooLarge
        | Outcome::Unpinned
        | Outcome::NotPinned
        | Outcome::Collected
        | Outcome::HeldByImport
        | Outcome::HeldByPin => false,
    }
}
