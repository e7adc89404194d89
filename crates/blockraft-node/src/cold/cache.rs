//! Ranges of packs in memory. Reads of neighbouring blocks share requests, and a run of such reads is read ahead.
//!
//! A range is called a span. The first read in a region fetches its block alone. Each further span behind a neighbour
//! is twice as long, and the first use of a long span fetches the next ones, also in the next pack.

use core::fmt;
use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_catalog::cold::{Pack, Stamp};
use blockraft_cold::{ColdError, Folder, pack_key};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

pub(crate) struct Cache {
    spans: Mutex<Spans>,
    /// The KiB that requests may have under way.
    room: Arc<Semaphore>,
}

/// Spans that don't overlap, by pack and offset. The stamp of a pack is never used again, also after a detachment.
#[derive(Default)]
struct Spans {
    all: BTreeMap<(Stamp, u64), Span>,
    bytes: u64,
}

struct Span {
    end: u64,
    /// The number of spans before this one in its run.
    run: u32,
    bytes: Fetch,
    /// The last use, or the beginning of a span that was read ahead.
    at: Instant,
    is_used: bool,
}

type Fetch = Shared<BoxFuture<'static, Result<Option<Bytes>, ColdError>>>;

/// The source of the spans.
pub(crate) struct Packs<'a> {
    pub(crate) folder: &'a Folder,
    /// The pack that follows a pack.
    pub(crate) next: &'a (dyn Fn(Stamp) -> Option<Pack> + Sync),
}

impl Default for Cache {
    fn default() -> Self {
        Self { spans: Mutex::default(), room: Arc::new(Semaphore::new(UNDER_WAY_KIB_MAX as usize)) }
    }
}

impl Cache {
    /// The bytes of a range, or `None` if the pack is missing or too short; and whether no request began for them.
    pub(crate) async fn read(
        &self,
        packs: &Packs<'_>,
        pack: &Pack,
        range: Range<u64>,
    ) -> Result<(Option<Bytes>, bool), ColdError> {
        // A copy, so that a block doesn't keep its span in memory.
        let (mut bytes, mut is_hit) = (Vec::with_capacity((range.end - range.start) as usize), true);
        let mut has_failed = false;
        while range.start + (bytes.len() as u64) < range.end {
            let at = range.start + bytes.len() as u64;
            let (start, fetch, is_new) = self.span_at(packs, pack, at..range.end);
            is_hit &= !is_new;
            let span = fetch.await;
            let part = span.as_ref().ok().and_then(|span| span.as_ref()?.get((at - start) as usize..));
            let Some(part) = part.filter(|part| !part.is_empty()) else {
                self.spans.lock().remove((pack.id, start));
                // The failure of an earlier request may be over.
                if is_new || core::mem::replace(&mut has_failed, true) {
                    return span.map(|_| (None, false));
                }
                continue;
            };
            has_failed = false;
            bytes.extend_from_slice(part.get(..(range.end - at) as usize).unwrap_or(part));
        }
        Ok((Some(bytes.into()), is_hit))
    }

    /// Drops the spans of a pack, and reads the range by itself.
    pub(crate) async fn read_anew(
        &self,
        folder: &Folder,
        pack: &Pack,
        range: Range<u64>,
    ) -> Result<Option<Bytes>, ColdError> {
        {
            let mut spans = self.spans.lock();
            let keys: Vec<_> = spans.all.range((pack.id, 0)..(pack.id, u64::MAX)).map(|(key, _)| *key).collect();
            keys.into_iter().for_each(|key| spans.remove(key));
        }
        self.fetch(folder, pack, range).await
    }

    /// The span with the first byte of `wanted`: its offset, its bytes, and whether it is new.
    fn span_at(&self, packs: &Packs<'_>, pack: &Pack, wanted: Range<u64>) -> (u64, Fetch, bool) {
        let mut spans = self.spans.lock();
        let before = spans.before(pack.id, wanted.start).map(|(start, span)| (start, span.end, span.run));
        let (start, is_new) = match before {
            Some((start, end, _)) if wanted.start < end => (start, false),
            _ => {
                let gap_max = GAP_BYTES_MAX.min(GAP_BLOCKS_MAX * (wanted.end - wanted.start + HEAD_BYTES));
                let neighbour = before.filter(|(_, end, _)| wanted.start - end <= gap_max);
                // A span that continues a run includes the gap, where concurrent puts have left their blocks.
                let (start, run) = neighbour.map_or((wanted.start, 0), |(_, end, run)| (end, run + 1));
                let end = if run == 0 { wanted.end } else { (start + span_bytes(run)).min(pack.length.into()) };
                self.begin(&mut spans, packs.folder, pack, start..end.max(wanted.end), run);
                (start, true)
            }
        };
        let span = spans.all.get_mut(&(pack.id, start)).expect("the span was just found or added");
        let (fetch, end, run) = (span.bytes.clone(), span.end, span.run);
        span.at = Instant::now();
        let is_first_use = !core::mem::replace(&mut span.is_used, true);
        if is_first_use && AHEAD_FROM_RUN <= run {
            let next = (u64::from(pack.length) < end + AHEAD_SPANS * SPAN_BYTES_MAX).then_some(pack.id);
            // The catalog is read without the lock.
            drop(spans);
            let next = next.and_then(packs.next);
            self.read_ahead(packs.folder, [Some((*pack, end)), next.map(|next| (next, 0))], run);
        }
        (start, fetch, is_new)
    }

    /// Begins the next spans of a run, from the given offsets of the packs on.
    fn read_ahead(&self, folder: &Folder, packs: [Option<(Pack, u64)>; 2], mut run: u32) {
        let (mut spans, mut left) = (self.spans.lock(), AHEAD_SPANS);
        for (pack, mut at) in packs.into_iter().flatten() {
            while 0 < left && at < u64::from(pack.length) {
                (left, run) = (left - 1, run.saturating_add(1));
                if let Some((_, known)) = spans.before(pack.id, at).filter(|(_, span)| at < span.end) {
                    at = known.end;
                    continue;
                }
                if AHEAD_BYTES_MAX < spans.unused_bytes() + span_bytes(run) {
                    return;
                }
                // A short rest of the pack joins the span.
                let is_last = u64::from(pack.length) <= at + span_bytes(run) + GAP_BYTES_MAX;
                let end = if is_last { pack.length.into() } else { at + span_bytes(run) };
                at = self.begin(&mut spans, folder, &pack, at..end, run);
            }
        }
    }

    /// Adds a span that ends before the next known one at the latest. Returns its end.
    fn begin(&self, spans: &mut Spans, folder: &Folder, pack: &Pack, range: Range<u64>, run: u32) -> u64 {
        let next = spans.all.range((pack.id, range.start)..(pack.id, range.end)).next();
        let end = next.map_or(range.end, |((_, start), _)| *start);
        spans.make_room(end - range.start);
        let bytes = self.fetch(folder, pack, range.start..end);
        spans.bytes += end - range.start;
        spans.all.insert((pack.id, range.start), Span { end, run, bytes, at: Instant::now(), is_used: false });
        end
    }

    /// Begins a request, which ends early once nobody has its future.
    fn fetch(&self, folder: &Folder, pack: &Pack, range: Range<u64>) -> Fetch {
        let (folder, key, room) = (folder.clone(), pack_key(pack), Arc::clone(&self.room));
        let request = AbortOnDropHandle::new(tokio::spawn(async move {
            let kib = ((range.end - range.start) >> 10).clamp(REQUEST_KIB_MIN, UNDER_WAY_KIB_MAX);
            let _room = room.acquire_many(kib as u32).await;
            Ok(folder.read(&key, range).await?)
        }));
        request
            .map(|read| read.unwrap_or_else(|_| Err(ColdError::Local("the node is stopping".into()))))
            .boxed()
            .shared()
    }
}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cache").field("bytes", &self.spans.lock().bytes).finish_non_exhaustive()
    }
}

impl Spans {
    /// The last span of the pack that begins at `offset` or before.
    fn before(&self, pack: Stamp, offset: u64) -> Option<(u64, &Span)> {
        self.all.range((pack, 0)..=(pack, offset)).next_back().map(|((_, start), span)| (*start, span))
    }

    fn remove(&mut self, key: (Stamp, u64)) {
        self.bytes -= self.all.remove(&key).map_or(0, |span| span.end - key.1);
    }

    /// The bytes that were read ahead a moment ago, and wait for their use.
    fn unused_bytes(&self) -> u64 {
        self.all.iter().filter(|(_, span)| span.is_awaited()).map(|((_, start), span)| span.end - start).sum()
    }

    /// Drops the least recently used spans.
    fn make_room(&mut self, bytes: u64) {
        while BYTES_MAX < self.bytes + bytes || SPANS_MAX <= self.all.len() {
            let oldest = self.all.iter().min_by_key(|(_, span)| (span.is_awaited(), span.at));
            let Some((&key, _)) = oldest else { return };
            self.remove(key);
        }
    }
}

impl Span {
    fn is_awaited(&self) -> bool {
        !self.is_used && self.at.elapsed() < AHEAD_TIME_MAX
    }
}

/// The length of a span that has `run` spans before it.
fn span_bytes(run: u32) -> u64 {
    ((128 << 10) << run.min(16)).min(SPAN_BYTES_MAX)
}

const BYTES_MAX: u64 = 80 << 20;

const SPANS_MAX: usize = 512;

const SPAN_BYTES_MAX: u64 = 8 << 20;

/// A block continues a run if at most so many bytes, and so many blocks of its length, lie in between.
const GAP_BYTES_MAX: u64 = 1 << 20;

const GAP_BLOCKS_MAX: u64 = 16;

/// About the bytes in front of each block in a pack.
const HEAD_BYTES: u64 = 40;

/// A run of so many spans is read ahead.
const AHEAD_FROM_RUN: u32 = 3;

const AHEAD_SPANS: u64 = 3;

/// For all runs together.
const AHEAD_BYTES_MAX: u64 = 48 << 20;

/// Later, a span that was read ahead counts as a wrong guess.
const AHEAD_TIME_MAX: Duration = Duration::from_secs(5);

const UNDER_WAY_KIB_MAX: u64 = 48 << 10;

/// So at most 96 requests are under way.
const REQUEST_KIB_MIN: u64 = 512;

#[cfg(test)]
mod tests;
