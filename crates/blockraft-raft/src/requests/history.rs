//! The remembered requests, and the rules for forgetting them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::requests::request::{ID_BYTES_MAX, Key, RequestError};

/// The latest executed requests, numbered consecutively in log order.
///
/// Ids are evicted by count alone. Whether a command is executed thus never depends on the size of a reply, which may
/// differ between two releases of an application.
#[derive(Default)]
pub(super) struct History {
    /// The number of the oldest record.
    pub(super) first: u64,
    pub(super) records: VecDeque<Arc<Record>>,
    numbers: BTreeMap<Box<[u8]>, u64>,
    /// At least this many of the oldest records have no reply.
    without_reply: usize,
    reply_bytes: usize,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Record {
    id: Box<[u8]>,
    fingerprint: u64,
    pub(super) reply: Option<Box<[u8]>>,
}

impl History {
    pub(super) fn starting_at(first: u64) -> Self {
        Self { first, ..Self::default() }
    }

    pub(super) fn next(&self) -> u64 {
        self.first.saturating_add(self.records.len() as u64)
    }

    pub(super) fn get(&self, number: u64) -> Option<&Record> {
        self.records.get(usize::try_from(number.checked_sub(self.first)?).ok()?).map(Arc::as_ref)
    }

    /// The record of an earlier attempt, or `None` if the command should be executed.
    pub(super) fn find(&self, key: &Key) -> Result<Option<&Record>, RequestError> {
        if !(1..=ID_BYTES_MAX).contains(&key.id.len()) {
            return Err(RequestError::InvalidId);
        }
        // A request's number is never below its mark. So its record can't have been evicted while `first <= mark`.
        match (self.numbers.get(&key.id).and_then(|number| self.get(*number)), key.mark) {
            (Some(record), _) if record.fingerprint != key.fingerprint => Err(RequestError::Conflict),
            (None, Some(mark)) if self.next() < mark => Err(RequestError::InvalidMark),
            (None, Some(mark)) if mark < self.first => Err(RequestError::Expired),
            (record, _) => Ok(record),
        }
    }

    /// Whether the command should be executed now, and also after `pushes` records with other ids.
    pub(super) fn stays_new(&self, key: &Key, pushes: usize) -> bool {
        let evictions = (self.records.len() + pushes).saturating_sub(RECORDS_MAX) as u64;
        matches!(self.find(key), Ok(None)) && key.mark.is_none_or(|mark| self.first + evictions <= mark)
    }

    /// Appends a record, and reports the number of each record that this adds, changes or evicts.
    pub(super) fn push(&mut self, record: Record, mut changed: impl FnMut(u64)) {
        changed(self.next());
        self.numbers.insert(record.id.clone(), self.next());
        self.reply_bytes += record.reply_bytes();
        self.records.push_back(Arc::new(record));
        if RECORDS_MAX < self.records.len()
            && let Some(oldest) = self.records.pop_front()
        {
            changed(self.first);
            self.numbers.remove(&oldest.id);
            self.reply_bytes -= oldest.reply_bytes();
            (self.first, self.without_reply) = (self.first + 1, self.without_reply.saturating_sub(1));
        }
        while ALL_REPLIES_BYTES_MAX < self.reply_bytes
            && let Some(record) = self.records.get_mut(self.without_reply)
        {
            if let Some(reply) = Arc::make_mut(record).reply.take() {
                changed(self.first + self.without_reply as u64);
                self.reply_bytes -= reply.len();
            }
            self.without_reply += 1;
        }
    }
}

impl Record {
    pub(super) fn new(Key { id, fingerprint, .. }: Key, reply: Option<Vec<u8>>) -> Self {
        Self { id, fingerprint, reply: reply.filter(|bytes| bytes.len() <= REPLY_BYTES_MAX).map(Into::into) }
    }

    /// The id and the command's fingerprint, which all members store alike.
    pub(super) fn request(&self) -> (Box<[u8]>, u64) {
        (self.id.clone(), self.fingerprint)
    }

    fn reply_bytes(&self) -> usize {
        self.reply.as_ref().map_or(0, |reply| reply.len())
    }
}

// These limits are part of the log's format: members with different values would diverge.
const RECORDS_MAX: usize = 100_000;
const REPLY_BYTES_MAX: usize = 1 << 20;
const ALL_REPLIES_BYTES_MAX: usize = 32 << 20;
