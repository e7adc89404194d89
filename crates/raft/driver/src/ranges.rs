//! Turns the appends that the core requests into messages, with entries from memory or from the log.
//!
//! [`AppendRange::fill`] compares terms and digests, so a message contains exactly the entries that the core requested.

use std::collections::BTreeMap;
use std::collections::vec_deque::Iter;

use blockraft_core::append_range::FillAppendError;
use blockraft_core::{AppendRange, SentAppendReport};
use blockraft_log::{Anchor, ENTRY_OVERHEAD_BYTES, ReadError};
use blockraft_types::message::AppendEntries;
use blockraft_types::{ChainDigest, EntryMetadata, LogIndex, NodeId};
use bytes::Bytes;

use crate::body_cache::BodyCache;
use crate::effect::{LogReadId, RangeResult};

/// The appends requested by the core that wait for their entries to be read from the log. There is at most one per
/// follower, since the core requests a follower's appends one at a time.
#[derive(Debug)]
pub(crate) struct PendingAppendRanges {
    /// The log's compaction point. Kept here because its digest can no longer be read from any entry.
    anchor: Anchor,
    /// The pending log reads, each with the append that it is for and the first index being read.
    reading: BTreeMap<LogReadId, (AppendRange, LogIndex)>,
    newest_read: LogReadId,
}

/// The next step in building an append that the core requested.
#[derive(Debug)]
pub(crate) enum AppendRangeStep {
    Send(AppendRange, FilledAppend),
    Read {
        request: LogReadId,
        to: NodeId,
        first: LogIndex,
        last: LogIndex,
        bytes_max: u64,
    },
    /// The append can't be built. The index is the first entry that was read for it.
    Refuse(AppendRange, LogIndex, FillAppendFailure),
}

/// An append message with exactly the entries that the core requested.
#[derive(Debug)]
pub(crate) struct FilledAppend {
    pub(crate) message: AppendEntries,
    pub(crate) bodies: Vec<Bytes>,
    pub(crate) sent: SentAppendReport,
}

/// Why an append that the core requested can't be built.
#[derive(Debug)]
pub(crate) enum FillAppendFailure {
    Unreadable(ReadError),
    Other(FillAppendError),
}

impl PendingAppendRanges {
    pub(crate) const fn new(anchor: Anchor) -> Self {
        Self { anchor, reading: BTreeMap::new(), newest_read: LogReadId(0) }
    }

    pub(crate) const fn anchor(&self) -> Anchor {
        self.anchor
    }

    /// Returns a new read request id.
    pub(crate) const fn next_request(&mut self) -> LogReadId {
        self.newest_read.0 += 1;
        self.newest_read
    }

    pub(crate) const fn set_anchor(&mut self, anchor: Anchor) {
        self.anchor = anchor;
    }

    /// Builds the append for `range` from `cache`, or requests a log read. The core requests only entries that were
    /// already passed on for writing, so any that are missing from `cache` are durable.
    pub(crate) fn plan(&mut self, range: AppendRange, cache: &BodyCache, durable: LogIndex) -> AppendRangeStep {
        let first = range.prev.index.next();
        let chain = self.prev_chain(&range, cache);
        let run =
            if range.last < first { Some(Iter::default()) } else { cache.run(first, range.last, range.bytes_max) };
        if let (Some(chain), Some(run)) = (chain, run) {
            return match fill(&range, chain, run.map(|entry| (entry.head.clone(), entry.body.clone()))) {
                Ok(filled) => AppendRangeStep::Send(range, filled),
                Err(error) => AppendRangeStep::Refuse(range, first, FillAppendFailure::Other(error)),
            };
        }
        // If the digest at `prev` isn't known, read the entry at `prev` too, to get its digest.
        let first = if chain.is_some() { first } else { range.prev.index };
        let request = self.next_request();
        let last = range.last.min(durable).max(first);
        let entries = last.next().since(first);
        let bytes_max = range.bytes_max.saturating_add(entries.saturating_mul(ENTRY_OVERHEAD_BYTES));
        let to = range.to;
        self.reading.insert(request, (range, first));
        AppendRangeStep::Read { request, to, first, last, bytes_max }
    }

    /// Handles the result of reading entries from the log for an append. Returns `None` if no pending append waits for
    /// that read any more.
    pub(crate) fn read(
        &mut self,
        request: LogReadId,
        result: RangeResult,
        cache: &BodyCache,
        durable: LogIndex,
    ) -> Option<AppendRangeStep> {
        let (mut range, first) = self.reading.remove(&request)?;
        let mut entries = match result {
            Ok(entries) => entries,
            Err(error) => return Some(AppendRangeStep::Refuse(range, first, FillAppendFailure::Unreadable(error))),
        };
        let chain = match self.prev_chain(&range, cache) {
            Some(chain) => {
                entries.retain(|entry| range.prev.index < entry.head.position.index);
                chain
            }
            None if entries.first().is_some_and(|entry| entry.head.position == range.prev) => {
                entries.remove(0).head.chain
            }
            None => {
                return Some(AppendRangeStep::Refuse(range, first, FillAppendFailure::Other(FillAppendError::Empty)));
            }
        };
        let mut bytes = 0_u64;
        let fitting = entries.iter().take_while(|entry| {
            bytes = bytes.saturating_add(entry.body.len() as u64);
            bytes <= range.bytes_max
        });
        entries.truncate(fitting.count().max(1));
        if entries.is_empty() && range.prev.index < range.last {
            // The read returned only the entry at `prev`. Keep its digest and plan again: the following entries are in
            // memory, or are read next.
            range.prev_chain = Some(chain);
            return Some(self.plan(range, cache, durable));
        }
        Some(match fill(&range, chain, entries.into_iter().map(|entry| (entry.head, entry.body))) {
            Ok(filled) => AppendRangeStep::Send(range, filled),
            Err(error) => AppendRangeStep::Refuse(range, first, FillAppendFailure::Other(error)),
        })
    }

    /// Forgets a request to read log entries that won't be performed.
    pub(crate) fn cancel(&mut self, request: LogReadId) {
        self.reading.remove(&request);
    }

    /// Drops all pending ranges after a loss of leadership: appends requested before must not be sent.
    pub(crate) fn clear(&mut self) {
        self.reading.clear();
    }

    pub(crate) fn reading(&self) -> usize {
        self.reading.len()
    }

    fn prev_chain(&self, range: &AppendRange, cache: &BodyCache) -> Option<ChainDigest> {
        let anchored = (range.prev == self.anchor.position).then_some(self.anchor.chain);
        let cached = || cache.get(range.prev.index).filter(|entry| entry.head.position == range.prev);
        range.prev_chain.or(anchored).or_else(|| cached().map(|entry| entry.head.chain))
    }
}

fn fill(
    range: &AppendRange,
    chain: ChainDigest,
    entries: impl Iterator<Item = (EntryMetadata, Bytes)>,
) -> Result<FilledAppend, FillAppendError> {
    let (heads, bodies) = entries.unzip();
    let (message, sent) = range.fill(chain, heads)?;
    Ok(FilledAppend { message, bodies, sent })
}
