//! Each member deletes its oldest copies of packed blocks, once the copies take 5/8 of the local room, down to half.
//!
//! A first walk through the store measures the bytes by age, and a second walk evicts. So the chore keeps no list of
//! blocks, and also finds copies that a repair has brought back.

use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_blocks::store::Listed;
use blockraft_catalog::cold::{Pack, Stamp};
use blockraft_types::LogIndex;
use futures::FutureExt;
use futures::future::{Either, select};

use crate::error::ColdError;
use crate::policy::room_for;
use crate::work::{IDLE, Pause, Round};

#[derive(Debug, Default)]
pub(crate) struct Evictor {
    /// The end of the last walks, and the rest after them. The rest is longer if nothing could be evicted.
    rest: Option<(Duration, Duration)>,
    /// The blocks in packs at the last look.
    packed: u64,
}

/// The bytes of evictable copies, by the entry that needs them. Neighbouring entries share a sum once there are many.
#[derive(Debug, Default)]
struct Ages {
    bytes: BTreeMap<u64, u64>,
    shift: u32,
}

/// The bucket's answers about the packs of one eviction.
#[derive(Debug, Default)]
struct Presence {
    is_there: BTreeMap<Stamp, bool>,
    /// The catalog is trusted from then on: puts need the room most during an outage.
    has_failed: bool,
}

impl Evictor {
    pub(crate) async fn round(&mut self, round: &Round<'_>) -> Result<Pause, ColdError> {
        let Some((high, low)) = round.policy.eighths(5).zip(round.policy.eighths(4)) else { return Ok(IDLE) };
        let (gauge, begun) = (&round.work.gauge, round.host.now());
        if core::mem::replace(&mut self.packed, round.tier.packed.blocks) < round.tier.packed.blocks {
            gauge.moved(begun);
        }
        if let Some((since, rest)) = self.rest
            && !round.has_passed(Some(since), if high < gauge.local_bytes() { rest } else { recount(round, rest) })
        {
            return Ok(1);
        }
        let counted = gauge.local_bytes();
        let (bytes, ages) = measure(round).await?;
        gauge.measured(counted, bytes);
        let walk = round.host.now().saturating_sub(begun);
        if high < bytes
            && let Some(through) = ages.covering(bytes - low)
        {
            evict(round, compact(round, through).await?).await?;
        }
        let is_stuck = high < bytes && bytes <= gauge.local_bytes();
        self.rest = Some((round.host.now(), if is_stuck { 4 * walk } else { walk }));
        Ok(1)
    }
}

/// The time until the store is measured without cause.
fn recount(round: &Round<'_>, rest: Duration) -> Duration {
    (round.policy.beat * RECOUNT_BEATS).max(100 * rest)
}

/// The bytes of all copies, and the ages of the evictable ones.
async fn measure(round: &Round<'_>) -> Result<(u64, Ages), ColdError> {
    let (mut bytes, mut ages, mut after) = (0, Ages::default(), None);
    loop {
        let page = round.member.list_copies(after).await?;
        for (copy, needed) in page.entries.iter().zip(evictable(round, &page.entries).await?) {
            bytes += room_for(copy.length);
            needed.into_iter().for_each(|needed| ages.add(needed, room_for(copy.length)));
        }
        after = page.next;
        if after.is_none() {
            return Ok((bytes, ages));
        }
    }
}

/// Has the log compacted, and waits a while for that. Returns how far copies may go, at most `through`.
async fn compact(round: &Round<'_>, through: LogIndex) -> Result<LogIndex, ColdError> {
    let mut compacted = round.member.want_compaction(through).await?;
    for _ in 0..COMPACTION_BEATS {
        if through <= compacted {
            break;
        }
        round.member.sleep(round.policy.beat).await;
        compacted = round.member.want_compaction(through).await?;
    }
    Ok(compacted.min(through))
}

/// Evicts the copies that no entry after `through` needs.
async fn evict(round: &Round<'_>, through: LogIndex) -> Result<(), ColdError> {
    let (mut after, mut presence) = (None, Presence::default());
    loop {
        let page = round.member.list_copies(after).await?;
        let mut copies = presence.dispensable(round, page.entries, through).await?;
        while !copies.is_empty() {
            let ticket = round.member.begin_eviction(copies.iter().map(|copy| copy.multihash).collect()).await?;
            let found = copies.iter().copied().zip(evictable(round, &copies).await?);
            let old = found.filter_map(|(copy, needed)| Some((copy, needed.filter(|needed| *needed <= through)?)));
            let old: BTreeMap<Multihash, _> = old.map(|(copy, needed)| (copy.multihash, (copy, needed))).collect();
            let packed = old.iter().map(|(name, (_, needed))| (*name, *needed)).collect();
            let (gone, mut left) = (round.member.evict(ticket, packed).await?, old);
            if gone.is_empty() {
                break;
            }
            gone.iter()
                .filter_map(|name| left.remove(name))
                .for_each(|(copy, _)| round.work.gauge.evicted(copy.length));
            round.work.gauge.moved(round.host.now());
            copies = left.into_values().map(|(copy, _)| copy).collect();
        }
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
    }
}

async fn evictable(round: &Round<'_>, copies: &[Listed]) -> Result<Vec<Option<LogIndex>>, ColdError> {
    let names: Vec<Multihash> = copies.iter().map(|copy| copy.multihash).collect();
    round.host.scan(move |rows| rows.evictable(&names)).await
}

impl Presence {
    /// The old copies, except those whose packs have vanished.
    async fn dispensable(
        &mut self,
        round: &Round<'_>,
        copies: Vec<Listed>,
        through: LogIndex,
    ) -> Result<Vec<Listed>, ColdError> {
        let ages = evictable(round, &copies).await?;
        let located = round.host.scan(move |rows| {
            let old = copies.into_iter().zip(ages).filter(|(_, needed)| needed.is_some_and(|needed| needed <= through));
            old.map(|(copy, _)| Ok((copy, rows.located(&copy.multihash)?))).collect::<Result<Vec<_>, _>>()
        });
        let mut dispensable = Vec::new();
        for (copy, at) in located.await? {
            match at {
                Some(at) if self.lacks(round, &at.pack).await? => round.work.gauge.suspect(at.pack.id),
                Some(_) | None => dispensable.push(copy),
            }
        }
        Ok(dispensable)
    }

    /// Whether the bucket denies the pack. Fails if the whole folder is gone.
    async fn lacks(&mut self, round: &Round<'_>, pack: &Pack) -> Result<bool, ColdError> {
        if !self.has_failed && !self.is_there.contains_key(&pack.id) {
            let asking = async { round.folder().await?.has(pack).await }.boxed();
            match select(asking, round.member.sleep(round.policy.beat * ANSWER_BEATS)).await {
                Either::Left((Ok(is_there), _)) => {
                    if ANSWERS_MAX <= self.is_there.len() {
                        self.is_there.pop_last();
                    }
                    self.is_there.insert(pack.id, is_there);
                }
                Either::Left((Err(error @ ColdError::Unmarked { .. }), _)) => return Err(error),
                Either::Left((Err(_), _)) | Either::Right(_) => self.has_failed = true,
            }
        }
        Ok(self.is_there.get(&pack.id) == Some(&false))
    }
}

impl Ages {
    fn add(&mut self, needed: LogIndex, bytes: u64) {
        *self.bytes.entry(needed.0 >> self.shift).or_default() += bytes;
        while AGES_MAX < self.bytes.len() {
            self.shift += 1;
            for (age, bytes) in core::mem::take(&mut self.bytes) {
                *self.bytes.entry(age >> 1).or_default() += bytes;
            }
        }
    }

    /// The first entry through which the copies have `wanted` bytes, or the last entry; `None` without copies.
    fn covering(&self, wanted: u64) -> Option<LogIndex> {
        let mut sum = 0;
        let enough = self.bytes.iter().find(|(_, bytes)| {
            sum += **bytes;
            wanted <= sum
        });
        enough.or(self.bytes.last_key_value()).map(|(age, _)| LogIndex(((age + 1) << self.shift) - 1))
    }
}

const RECOUNT_BEATS: u32 = 600;

const AGES_MAX: usize = 4_096;

const ANSWERS_MAX: usize = 1 << 20;

/// A bucket that is silent for longer counts as failed.
const ANSWER_BEATS: u32 = 30;

/// A snapshot for another member may keep the log for longer.
const COMPACTION_BEATS: u32 = 30;

#[cfg(test)]
mod tests {
    use super::{AGES_MAX, Ages, LogIndex};

    #[test]
    fn ages_stay_bounded_and_cover_little_more_than_the_wanted_bytes() {
        let mut ages = Ages::default();
        assert_eq!(ages.covering(1), None);
        (1..=100_000).rev().for_each(|index| ages.add(LogIndex(index), 10));
        assert!(ages.bytes.len() <= AGES_MAX);
        assert!((25_000..25_100).contains(&ages.covering(250_000).unwrap().0));
        assert!((100_000..100_100).contains(&ages.covering(u64::MAX).unwrap().0));
    }
}
