//! The history of executed requests, which detects duplicates, and the rules for evicting its records.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;

use blockraft_types::LogIndex;
use serde::{Deserialize, Serialize};

use crate::requests::request::{ID_BYTES_MAX, Key, RequestError};
use crate::requests::stamp::Stamp;
use crate::snapshot::{decode, encode};

/// The latest executed requests, numbered consecutively in log order.
///
/// The last `MIN` ids are always kept. Under protocol 1, older ones are evicted at once, as in release 0.7.0. From the
/// first request of protocol 2 on, the history is *timed*: an id also stays until the retention horizon of a later
/// request reaches its log index, and new ids are refused while there are `MAX` of them.
///
/// Whether a command is executed never depends on the size of a reply, which may differ between two releases of an application.
#[derive(Default)]
pub(super) struct RequestHistory<const MIN: usize = RECORDS_MIN, const MAX: usize = RECORDS_MAX> {
    /// The sequence number of the oldest record in `records`.
    pub(super) first: u64,
    pub(super) records: VecDeque<Arc<Record>>,
    numbers: BTreeMap<Box<[u8]>, u64>,
    /// The number of oldest records known to have no stored reply. Evicting replies resumes at this offset.
    without_reply: usize,
    reply_bytes: usize,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Record {
    id: Box<[u8]>,
    fingerprint: u64,
    pub(super) reply: Option<Box<[u8]>>,
    /// The log index from which the record's age is measured; zero if records don't expire by age. Format 2 stores it
    /// after the record.
    #[serde(skip)]
    pub(super) index: LogIndex,
}

impl<const MIN: usize, const MAX: usize> RequestHistory<MIN, MAX> {
    pub(super) fn starting_at(first: u64) -> Self {
        Self { first, ..Self::default() }
    }

    pub(super) fn next(&self) -> u64 {
        self.first.saturating_add(self.records.len() as u64)
    }

    pub(super) fn is_timed(&self) -> bool {
        self.newest_index() != LogIndex::ZERO
    }

    pub(super) fn get(&self, number: u64) -> Option<&Record> {
        self.records.get(usize::try_from(number.checked_sub(self.first)?).ok()?).map(Arc::as_ref)
    }

    /// Returns the record of an earlier attempt of this request, or `None` if the command should be executed.
    pub(super) fn find(&self, key: &Key) -> Result<Option<&Record>, RequestError> {
        if !(1..=ID_BYTES_MAX).contains(&key.id.len()) {
            return Err(RequestError::InvalidId);
        }
        // Look up the id among the stored records. A client's `mark` is the number that the next record would have had
        // before its first attempt. While `first <= mark`, no record since then has been evicted, so a missing record
        // means that the request is new.
        match (self.numbers.get(&key.id).and_then(|number| self.get(*number)), key.mark) {
            (Some(record), _) if record.fingerprint != key.fingerprint => Err(RequestError::Conflict),
            (None, Some(mark)) if self.next() < mark => Err(RequestError::InvalidMark),
            (None, Some(mark)) if mark < self.first => Err(RequestError::Expired),
            (None, _) if key.stamp.is_some_and(|stamp| self.is_full(stamp)) => Err(RequestError::Overloaded),
            (record, _) => Ok(record),
        }
    }

    /// Whether the request `key` should be executed, and is certain to stay so after `pushes` more records with other
    /// ids are added.
    pub(super) fn stays_new(&self, key: &Key, pushes: usize) -> bool {
        let length = self.records.len() + pushes;
        let evictions = length.saturating_sub(MIN).min(pushes * EVICTIONS_MAX) as u64;
        let has_capacity = pushes == 0 || length < MAX;
        has_capacity && matches!(self.find(key), Ok(None)) && key.mark.is_none_or(|mark| self.first + evictions <= mark)
    }

    /// Records an executed request, and calls `changed` with the number of each record that this adds, changes or
    /// evicts.
    pub(super) fn push(&mut self, key: Key, reply: Option<Vec<u8>>, mut changed: impl FnMut(u64)) {
        let newest = self.newest_index();
        let stamp = key.stamp.filter(|stamp| stamp.horizon.is_some() || self.is_timed());
        let index = stamp.map_or(newest, |stamp| stamp.index);
        // A record's age is measured from its log index. Records from protocol 1 have none, and those from another
        // group's log have a meaningless one, so give them this entry's index.
        if stamp.is_some() && (!self.is_timed() || index < newest) {
            self.records.iter_mut().for_each(|record| Arc::make_mut(record).index = index);
            (self.first..self.next()).for_each(&mut changed);
        }
        changed(self.next());
        let reply = reply.filter(|bytes| bytes.len() <= REPLY_BYTES_MAX).map(Into::into);
        self.append(Record { id: key.id, fingerprint: key.fingerprint, reply, index });
        for _ in 0..EVICTIONS_MAX {
            // Evict the oldest record once it has expired. A request that a wrapper application built has no stamp, and
            // so no retention horizon to expire records: in that case, evict whenever there are more than `MAX`.
            let is_due = self.is_oldest_past(stamp) || stamp.is_none() && self.records.len() > MAX;
            let may_evict = is_due && self.records.len() > MIN;
            let Some(oldest) = self.records.pop_front_if(|_| may_evict) else { break };
            changed(self.first);
            self.numbers.remove(&oldest.id);
            self.reply_bytes -= oldest.reply_bytes();
            self.first = self.first.saturating_add(1);
            self.without_reply = self.without_reply.saturating_sub(1);
        }
        while self.reply_bytes > ALL_REPLIES_BYTES_MAX
            && let Some(record) = self.records.get_mut(self.without_reply)
        {
            if let Some(reply) = Arc::make_mut(record).reply.take() {
                changed(self.first + self.without_reply as u64);
                self.reply_bytes -= reply.len();
            }
            self.without_reply += 1;
        }
    }

    /// Appends a request record to the history without evicting older records.
    pub(super) fn append(&mut self, record: Record) {
        self.numbers.insert(record.id.clone(), self.next());
        self.reply_bytes += record.reply_bytes();
        self.records.push_back(Arc::new(record));
    }

    fn newest_index(&self) -> LogIndex {
        self.records.back().map_or(LogIndex::ZERO, |record| record.index)
    }

    /// Whether the retention horizon in `stamp` has reached the oldest record, so that it may be evicted. Always true
    /// for records that don't expire by age.
    fn is_oldest_past(&self, stamp: Option<Stamp>) -> bool {
        let horizon = stamp.and_then(|stamp| stamp.horizon).unwrap_or(LogIndex::ZERO);
        self.records.front().is_some_and(|oldest| oldest.index <= horizon)
    }

    /// Whether a new request must be refused, because there are `MAX` records and none has expired. False if the
    /// records have higher log indexes than `stamp`: they come from another group's log and wouldn't expire, so the
    /// request is admitted, which resets their age.
    fn is_full(&self, stamp: Stamp) -> bool {
        self.records.len() >= MAX && !self.is_oldest_past(Some(stamp)) && stamp.index >= self.newest_index()
    }
}

impl Record {
    /// Returns the record paired with its log index, as format 2 stores it.
    pub(super) fn timed(&self) -> (Self, LogIndex) {
        (self.clone(), self.index)
    }

    pub(super) fn of_timed((record, index): (Self, LogIndex)) -> Self {
        Self { index, ..record }
    }

    /// Encodes the record as a value for the database's request table.
    pub(super) fn to_row(&self) -> io::Result<Vec<u8>> {
        if self.index == LogIndex::ZERO { encode(self) } else { encode(&(self, self.index)) }
    }

    pub(super) fn of_row(row: &[u8], is_timed: bool) -> io::Result<Self> {
        if is_timed { decode(row).map(Self::of_timed) } else { decode(row) }
    }

    /// Returns the request id and the command's fingerprint, the parts of a record that are identical on all members.
    pub(super) fn request(&self) -> (Box<[u8]>, u64) {
        (self.id.clone(), self.fingerprint)
    }

    fn reply_bytes(&self) -> usize {
        self.reply.as_ref().map_or(0, |reply| reply.len())
    }
}

// The limits of the request history below are part of the log's format: members with different values would diverge.
const RECORDS_MIN: usize = 100_000;
const RECORDS_MAX: usize = 3_000_000;
/// The maximum number of evictions for each new record. So the history shrinks after a burst, and no commit has many
/// more deletes than requests.
const EVICTIONS_MAX: usize = 4;
const REPLY_BYTES_MAX: usize = 1 << 20;
const ALL_REPLIES_BYTES_MAX: usize = 32 << 20;

#[cfg(test)]
pub(crate) mod tests;
