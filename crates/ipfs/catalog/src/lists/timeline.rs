//! The time index of pins, with a tree of counters that gives the number of pins in each time range.
//!
//! A scan is slowed by each deleted key in its range until the table is compacted. So readers descend the tree with
//! point reads, and scan only the leaves that have pins. Keys hold the inverted timestamp, called the *age*, so that
//! the newest pin is first.

use blockraft_table::table::{Pair, View};

use crate::lists::tag::IndexKeyTag;
use crate::owners::owner::Owner;
use crate::storage::consistent_view::{ReadRowError, record_in, scan};
use crate::storage::keys::KeySpace;
use crate::storage::overlay::after_prefix;

/// The time index for the pins of one `PinClass`, either of one owner or of the whole cluster.
pub(crate) struct PinTimeline {
    /// The key prefix of this timeline's index entries.
    pub(crate) entries: Vec<u8>,
    counters: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PinClass {
    /// Whether the Pinning Service API lists the pin.
    pub(crate) is_pin_request: bool,
    pub(crate) is_complete: bool,
}

/// The stored counters of one tree node: the number of each non-empty subrange with its pin count, in ascending order.
pub(crate) type SpanCounts = Vec<(u16, u64)>;

/// A node of the counter tree: a range of ages, which are bitwise-inverted pin timestamps.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PinAgeRange {
    /// The base-2 logarithm of the range's width.
    bits: u8,
    first: u64,
}

impl PinTimeline {
    pub(crate) fn new(keys: KeySpace, owner: Option<&Owner>, class: PinClass) -> Self {
        let mut name = scope(owner);
        name.push(2 * u8::from(class.is_pin_request) + u8::from(class.is_complete));
        Self::named(keys, &name)
    }

    fn named(keys: KeySpace, name: &[u8]) -> Self {
        Self { entries: IndexKeyTag::ByTime.key(keys, name), counters: IndexKeyTag::Counters.key(keys, name) }
    }

    /// Parses a counter's key, without its tag, into the timeline and the time range that it counts.
    pub(crate) fn of_counter(keys: KeySpace, key: &[u8]) -> Option<(Self, PinAgeRange)> {
        let (name, &[bits, first @ ..]) = key.split_last_chunk::<9>()?;
        let span = PinAgeRange { bits, first: u64::from_be_bytes(first) };
        LEVELS.contains(&bits).then(|| (Self::named(keys, name), span))
    }

    /// Returns the path through the counter tree to a timestamp: for each level, the key of the counter record and the
    /// number of the subrange that contains the timestamp.
    pub(crate) fn path(&self, moment: u64) -> [(Vec<u8>, u16); LEVELS.len()] {
        let mut span = PinAgeRange::ROOT;
        LEVELS.map(|_| {
            let number = u16::try_from((!moment - span.first) >> span.part(0).bits).unwrap_or(u16::MAX);
            let key = self.counter(span);
            span = span.part(number);
            (key, number)
        })
    }

    /// Counts the pins in `span` whose age (inverted timestamp) is at least `age`.
    pub(crate) fn count(&self, view: &dyn View, span: PinAgeRange, age: u64) -> Result<u64, ReadRowError> {
        let mut sum = 0_u64;
        if span.is_leaf() {
            let mut from = age.to_be_bytes().to_vec();
            loop {
                let page = self.leaf(view, span, &from, COUNTED_PAGE)?;
                sum += page.len() as u64;
                let Some((last, _)) = page.get(COUNTED_PAGE - 1) else { return Ok(sum) };
                from = [&last[..], &[0]].concat();
            }
        }
        for (part, pins) in self.parts(view, span)?.filter(|(part, _)| age <= part.last()) {
            sum = sum.saturating_add(if age <= part.first { pins } else { self.count(view, part, age)? });
        }
        Ok(sum)
    }

    /// Returns up to `limit` index entries in `span`, starting at the sort key `from`, as pairs of sort key and value.
    pub(crate) fn page(
        &self,
        view: &dyn View,
        span: PinAgeRange,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<Pair>, ReadRowError> {
        if span.is_leaf() {
            return self.leaf(view, span, from, limit);
        }
        let age = age_of(from);
        let mut found = Vec::new();
        for (part, pins) in self.parts(view, span)?.filter(|(part, _)| age <= part.last()) {
            let wanted = (limit - found.len()).min(pins.try_into().unwrap_or(usize::MAX));
            found.extend(self.page(view, part, from, wanted)?);
            if found.len() == limit {
                break;
            }
        }
        Ok(found)
    }

    pub(crate) fn parts(
        &self,
        view: &dyn View,
        span: PinAgeRange,
    ) -> Result<impl Iterator<Item = (PinAgeRange, u64)>, ReadRowError> {
        let counter: SpanCounts = record_in(view, &self.counter(span))?.unwrap_or_default();
        Ok(counter.into_iter().map(move |(number, pins)| (span.part(number), pins)))
    }

    fn leaf(&self, view: &dyn View, span: PinAgeRange, from: &[u8], limit: usize) -> Result<Vec<Pair>, ReadRowError> {
        ranks(view, &self.entries, from.max(&span.first.to_be_bytes()[..]), span.last(), limit)
    }

    fn counter(&self, span: PinAgeRange) -> Vec<u8> {
        [&self.counters[..], &[span.bits], &span.first.to_be_bytes()].concat()
    }
}

impl PinAgeRange {
    pub(crate) const ROOT: Self = Self { bits: 64, first: 0 };

    fn part(self, number: u16) -> Self {
        let bits = LEVELS.into_iter().find(|bits| *bits < self.bits).unwrap_or(LEAF_BITS);
        Self { bits, first: self.first | u64::from(number) << bits }
    }

    const fn last(self) -> u64 {
        self.first | u64::MAX >> (64 - self.bits)
    }

    const fn is_leaf(self) -> bool {
        self.bits == LEAF_BITS
    }
}

/// Scans up to `limit` index entries with the key prefix `start`, from the sort key `from` through the age (inverted
/// timestamp) `last`. Returns pairs of sort key and value.
pub(crate) fn ranks(
    view: &dyn View,
    start: &[u8],
    from: &[u8],
    last: u64,
    limit: usize,
) -> Result<Vec<Pair>, ReadRowError> {
    let pairs = scan(view, &[start, from].concat(), &after_prefix([start, &last.to_be_bytes()].concat()), limit)?;
    Ok(pairs.into_iter().map(|(key, record)| (key.get(start.len()..).unwrap_or_default().to_vec(), record)).collect())
}

pub(crate) fn age_of(rank: &[u8]) -> u64 {
    rank.first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// Encodes the key segment that selects an owner, or the whole cluster for `None`. This is unambiguous because an
/// owner's name is never empty and never contains the byte 0xff.
pub(crate) fn scope(owner: Option<&Owner>) -> Vec<u8> {
    [owner.map_or("", Owner::as_str).as_bytes(), &[0xff]].concat()
}

/// For each level of the counter tree, the base-2 logarithm of a node's time range in nanoseconds. The numbers are part
/// of the format.
pub(crate) const LEVELS: [u8; 5] = [64, 52, 46, 40, 34];

/// The base-2 logarithm of a leaf's time range in nanoseconds, which makes the range 268 ms.
const LEAF_BITS: u8 = 28;

const COUNTED_PAGE: usize = 1_024;
