//! The table of client sessions, which ensures that a retried command isn't executed twice.
//!
//! The table is part of the replicated state: all replicas that applied the same entries have the same table. The
//! numbers of sessions and outcomes are limited. Beyond a limit the least recently used session expires, at the same
//! entry on every replica. An expired session is refused from then on, and its id is never reused.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use blockraft_types::{LogIndex, RequestId, SessionId};

use crate::callers::session::{Session, SessionLookup};
use crate::outcomes::outcome::{Outcome, RecordedOutcome};
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::record::{DecodeRecordError, LoadError, decode, encode};
use blockraft_table::table::{Change, KeyRange, Pair, View};

/// All sessions at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sessions {
    sessions: BTreeMap<SessionId, Session>,
    /// The total number of outcomes in all sessions.
    outcomes: usize,
}

/// The limits for sessions.
///
/// All replicas must have the same limits from the first entry on, since the result of commands depends on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionLimits {
    /// The maximum number of sessions.
    pub sessions_max: usize,
    /// The maximum number of outcomes in all sessions together.
    pub outcomes_max: usize,
}

impl Sessions {
    /// The session named `id`, unless it has expired.
    #[must_use]
    pub fn get(&self, id: &SessionId) -> Option<&Session> {
        self.sessions.get(id)
    }

    /// Whether there are no sessions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// All sessions with their ids.
    pub fn iter(&self) -> impl Iterator<Item = (&SessionId, &Session)> {
        self.sessions.iter()
    }

    /// Reads all sessions from `view`.
    pub(crate) fn load(view: &dyn View, keys: KeySpace) -> Result<Self, LoadError> {
        let range = KeyRange { first: &keys.first(RecordKind::Sessions), end: &keys.end(RecordKind::Sessions) };
        let pairs = view.scan(range, SESSIONS_MAX + 1).map_err(LoadError::Table)?;
        if pairs.len() > SESSIONS_MAX {
            return Err(LoadError::Record(DecodeRecordError::Session));
        }
        let session = |(key, record): Pair| Ok((keys.session_id(&key)?, Session::decode(&record)?));
        let sessions = pairs.into_iter().map(session).collect::<Result<_, _>>().map_err(LoadError::Record)?;
        Ok(Self::of(sessions))
    }

    /// Encodes all sessions for a snapshot.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        encode(&self.records())
    }

    pub(crate) fn records(&self) -> Vec<(SessionId, Vec<u8>)> {
        self.sessions.iter().map(|(id, session)| (*id, session.encode())).collect()
    }

    /// Decodes the output of [`encode`](Self::encode).
    ///
    /// For any input, the call takes little more memory than the largest valid table.
    ///
    /// # Errors
    /// The bytes are not a valid table, or the table exceeds a catalog's limits.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeRecordError> {
        if bytes.len() > ENCODED_BYTES_MAX {
            return Err(DecodeRecordError::Session);
        }
        Self::of_records(decode(bytes)?)
    }

    /// Rebuilds the table from the output of [`records`](Self::records). The input is validated, so it may come from an
    /// untrusted peer.
    pub(crate) fn of_records(records: Vec<(SessionId, Vec<u8>)>) -> Result<Self, DecodeRecordError> {
        let mut table = Self::default();
        for (id, record) in records {
            let session = Session::decode(&record)?;
            table.outcomes += session.settled.len();
            let is_new = table.sessions.insert(id, session).is_none();
            if !is_new || table.sessions.len() > SESSIONS_MAX || table.outcomes > OUTCOMES_MAX {
                return Err(DecodeRecordError::Session);
            }
        }
        Ok(table)
    }

    fn of(sessions: BTreeMap<SessionId, Session>) -> Self {
        let outcomes = sessions.values().map(|session| session.settled.len()).sum();
        Self { sessions, outcomes }
    }

    /// Merges in the changes that a `SessionTableOverlay` has made.
    pub(crate) fn take(&mut self, changed: ChangedSessions) {
        for (id, session) in changed.sessions {
            match session {
                Some(session) => drop(self.sessions.insert(id, session)),
                None => drop(self.sessions.remove(&id)),
            }
        }
        self.outcomes = changed.outcomes;
    }
}

impl SessionLimits {
    /// The session limits that every blockraft release uses: [`SESSIONS_MAX`] and [`OUTCOMES_MAX`].
    pub const FORMAT: Self = Self { sessions_max: SESSIONS_MAX, outcomes_max: OUTCOMES_MAX };
}

/// The session table with its pending changes, while entries are applied.
#[derive(Debug)]
pub(crate) struct SessionTableOverlay<'a> {
    before: &'a Sessions,
    limits: SessionLimits,
    changed: ChangedSessions,
    /// The number of sessions.
    count: usize,
}

/// The changes that a `SessionTableOverlay` has made; `None` for a session that expired.
#[derive(Debug)]
pub(crate) struct ChangedSessions {
    sessions: BTreeMap<SessionId, Option<Session>>,
    outcomes: usize,
}

impl<'a> SessionTableOverlay<'a> {
    pub(crate) fn on(before: &'a Sessions, limits: SessionLimits) -> Self {
        let changed = ChangedSessions { sessions: BTreeMap::new(), outcomes: before.outcomes };
        Self { before, limits, changed, count: before.sessions.len() }
    }

    /// Begins a session.
    pub(crate) fn open(&mut self, id: SessionId) {
        self.changed.sessions.insert(id, Some(Session::opened_at(id.opened)));
        self.count += 1;
        self.expire();
    }

    /// Looks up a command from the log entry at `index` in its session, and marks the session as used.
    pub(crate) fn meet(&mut self, request_id: &RequestId, index: LogIndex) -> SessionLookup {
        let Some(session) = self.session(&request_id.session) else {
            return SessionLookup::Refused(Outcome::SessionExpired);
        };
        let (known, forgotten) = session.meet(request_id, index);
        self.changed.outcomes -= forgotten;
        known
    }

    /// Stores the outcome of a command that was executed for the first time in its session, so that a retry gets the
    /// same outcome.
    pub(crate) fn settle(&mut self, request_id: &RequestId, settled: RecordedOutcome) {
        // Store nothing if the command's session is gone: a command that opens a new session may thereby evict the
        // session that it was sent in.
        let Some(session) = self.session(&request_id.session) else { return };
        if session.settled.insert(request_id.sequence, settled).is_none() {
            self.changed.outcomes += 1;
        }
        self.expire();
    }

    pub(crate) fn finish(self) -> ChangedSessions {
        self.changed
    }

    fn session(&mut self, id: &SessionId) -> Option<&mut Session> {
        match self.changed.sessions.entry(*id) {
            Entry::Occupied(changed) => changed.into_mut().as_mut(),
            Entry::Vacant(vacant) => vacant.insert(Some(self.before.sessions.get(id)?.clone())).as_mut(),
        }
    }

    /// Expires sessions until the numbers of sessions and of stored outcomes are within the `SessionLimits`.
    fn expire(&mut self) {
        while self.count > self.limits.sessions_max {
            self.expire_least_recent(|_| true);
        }
        while self.changed.outcomes > self.limits.outcomes_max {
            self.expire_least_recent(|session| !session.settled.is_empty());
        }
    }

    fn expire_least_recent(&mut self, may_expire: impl Fn(&Session) -> bool) {
        let changed = &self.changed.sessions;
        let kept = self.before.sessions.iter().filter(|(id, _)| !changed.contains_key(id));
        let touched = changed.iter().filter_map(|(id, session)| Some((id, session.as_ref()?)));
        let candidates = kept.chain(touched).filter(|(_, session)| may_expire(session));
        let least = candidates.min_by_key(|(id, session)| (session.last_used, **id));
        let (id, outcomes) = least
            .map(|(id, session)| (*id, session.settled.len()))
            .expect("a session can expire when a limit is exceeded");
        self.changed.sessions.insert(id, None);
        self.changed.outcomes -= outcomes;
        self.count -= 1;
    }
}

impl ChangedSessions {
    /// Returns the database writes that persist these session changes.
    pub(crate) fn changes(&self, keys: KeySpace) -> impl ExactSizeIterator<Item = Change> {
        self.sessions.iter().map(move |(id, session)| {
            let key = keys.session(id);
            match session {
                Some(session) => Change::Set { key, value: session.encode() },
                None => Change::Remove { key },
            }
        })
    }
}

/// The maximum number of sessions in a catalog.
pub const SESSIONS_MAX: usize = 4_096;

/// The maximum number of outcomes in all sessions of a catalog together.
pub(crate) const OUTCOMES_MAX: usize = 131_072;

/// An upper bound on the encoded size of all sessions, in bytes. It assumes the maximum numbers of sessions and of
/// outcomes, and the longest encoding of every integer.
pub(crate) const ENCODED_BYTES_MAX: usize = SESSIONS_MAX * 64 + OUTCOMES_MAX * 32;
