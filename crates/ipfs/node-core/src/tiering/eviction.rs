//! Evicts local copies of packed blocks. Once its copies take 5/8 of the local capacity, a member deletes them in
//! [`EvictionRank`] order until they take half.
//!
//! A first walk through the store sums the bytes of each rank, and a second walk evicts. So the task keeps no list of
//! blocks, and also finds copies that a repair has brought back.
//!
//! A block can be evicted only after its pack was read back and recorded in the log, and not if the bucket reports the
//! pack missing. While a node helps another member catch up, it keeps the blocks that were packed during the transfer,
//! so a long transfer under heavy writes can fill its local storage. A member that is short of space compacts its log
//! early, and followers that lag further get a snapshot.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_blocks::store::ListedBlock;
use blockraft_catalog::tiering::{CommandPosition, PackRecord};
use blockraft_catalog::{DagNodeId, ReadRowError};
use blockraft_types::LogIndex;
use futures::FutureExt;
use futures::future::{Either, select};

use crate::tiering::access_times::EvictionRank;
use crate::tiering::error::TieringError;
use crate::tiering::host::TieringCatalog;
use crate::tiering::policy::disk_bytes_for;
use crate::tiering::tiering_context::{IDLE, PauseBeats, TieringTaskRound};

#[derive(Debug, Default)]
pub(crate) struct Evictor {
    /// When the last scan of the block store ended, and how long to pause after it. The pause is longer if nothing
    /// could be evicted.
    rest: Option<(Duration, Duration)>,
    /// The number of blocks in packs when the eviction task last checked. An increase means that more copies can be
    /// evicted.
    packed: u64,
}

/// For each eviction rank, the total size of its evictable copies and the last log entry that needs one of them.
/// Neighbouring ranks are merged once there are too many.
#[derive(Debug, Default)]
struct EvictableBytes(BTreeMap<EvictionRank, (u64, LogIndex)>);

/// Whether the bucket has each pack, cached for the duration of one eviction.
#[derive(Debug, Default)]
struct PackPresence {
    is_there: BTreeMap<CommandPosition, bool>,
    /// Whether a request to the bucket has failed. From then on, the packs in the catalog are assumed to exist, because
    /// puts need free space most during an outage.
    has_failed: bool,
}

impl Evictor {
    pub(crate) async fn round(&mut self, round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
        let Some((high, low)) = round.policy.eighths(5).zip(round.policy.eighths(4)) else { return Ok(IDLE) };
        let tiering_state = &round.work.tiering_state;
        let begun = round.host.now();
        if core::mem::replace(&mut self.packed, round.tier.packed.blocks) < round.tier.packed.blocks {
            tiering_state.moved(begun);
        }
        if let Some((since, rest)) = self.rest
            && !round
                .has_passed(Some(since), if high < tiering_state.local_bytes() { rest } else { recount(round, rest) })
        {
            return Ok(1);
        }
        let (bytes, ranks) = measure(round, LogIndex(u64::MAX)).await?;
        let walk = round.host.now().saturating_sub(begun);
        if high < bytes
            && let Some((mut rank, through)) = ranks.covering(bytes - low)
        {
            let compacted = compact(round, through).await?;
            if compacted < through && tiering_state.is_nearly_full(&round.policy) {
                // The log couldn't be compacted far enough to evict all chosen copies, and puts are waiting for disk
                // space, so evict copies of a higher rank instead. First add up the copies' sizes again, since blocks
                // that were put during the first scan of the store may have been counted twice.
                let (present, ranks) = measure(round, compacted).await?;
                if round.policy.is_crowded_by(present) {
                    rank = ranks.covering(bytes - low).map_or(rank, |(rank, _)| rank);
                }
            }
            let evicted = tiering_state.evicted_bytes();
            evict(round, rank, compacted).await?;
            if evicted < tiering_state.evicted_bytes() {
                tiering_state.access_times.lock().note_eviction();
            }
        }
        let is_stuck = high < bytes && bytes <= tiering_state.local_bytes();
        self.rest = Some((round.host.now(), if is_stuck { 4 * walk } else { walk }));
        Ok(1)
    }
}

/// The interval at which the size of the block store is measured again while no eviction is needed.
fn recount(round: &TieringTaskRound<'_>, rest: Duration) -> Duration {
    (round.policy.beat * RECOUNT_BEATS).max(100 * rest)
}

/// Scans the block store. Returns the total size of all copies, and the sizes by rank of the evictable ones that no log
/// entry after `through` needs. Corrects the byte count in the `TieringState`.
async fn measure(round: &TieringTaskRound<'_>, through: LogIndex) -> Result<(u64, EvictableBytes), TieringError> {
    let counted = round.work.tiering_state.local_bytes();
    let mut bytes = 0;
    let mut ranks = EvictableBytes::default();
    let mut after = None;
    loop {
        let page = round.member.list_copies(after).await?;
        bytes += page.entries.iter().map(|copy| disk_bytes_for(copy.length)).sum::<u64>();
        for (copy, needed, rank) in ranked(round, page.entries, through).await? {
            ranks.add(rank, disk_bytes_for(copy.length), needed);
        }
        after = page.next;
        if after.is_none() {
            round.work.tiering_state.measured(counted, bytes);
            return Ok((bytes, ranks));
        }
    }
}

/// Requests a log compaction, and waits a while for it. Returns the last entry whose copies may now be evicted, at most
/// `through`.
async fn compact(round: &TieringTaskRound<'_>, through: LogIndex) -> Result<LogIndex, TieringError> {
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

/// Evicts the local copies whose eviction rank is at most `last`, except those that a log entry after `through` needs.
async fn evict(round: &TieringTaskRound<'_>, last: EvictionRank, through: LogIndex) -> Result<(), TieringError> {
    let mut after = None;
    let mut presence = PackPresence::default();
    loop {
        let page = round.member.list_copies(after).await?;
        let found = ranked(round, page.entries, through).await?.into_iter();
        let chosen = found.filter_map(|(copy, _, rank)| (rank <= last).then_some(copy)).collect();
        let mut copies = presence.dispensable(round, chosen).await?;
        while !copies.is_empty() {
            let ticket = round.member.begin_eviction(copies.iter().map(|copy| copy.multihash).collect()).await?;
            let found = copies.iter().copied().zip(evictable(round, &copies).await?);
            let old = found.filter_map(|(copy, needed)| Some((copy, needed.filter(|needed| *needed <= through)?)));
            let old: BTreeMap<Multihash, _> = old.map(|(copy, needed)| (copy.multihash, (copy, needed))).collect();
            let packed = old.iter().map(|(name, (_, needed))| (*name, *needed)).collect();
            let gone = round.member.evict(ticket, packed).await?;
            let mut left = old;
            if gone.is_empty() {
                break;
            }
            gone.iter()
                .filter_map(|name| left.remove(name))
                .for_each(|(copy, _)| round.work.tiering_state.evicted(copy.length));
            round.work.tiering_state.moved(round.host.now());
            copies = left.into_values().map(|(copy, _)| copy).collect();
        }
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Selects the evictable copies that no log entry after `through` needs. Returns each with the last entry that needs
/// it, and its eviction rank.
async fn ranked(
    round: &TieringTaskRound<'_>,
    copies: Vec<ListedBlock>,
    through: LogIndex,
) -> Result<Vec<(ListedBlock, LogIndex, EvictionRank)>, TieringError> {
    let tiering_state = Arc::clone(&round.work.tiering_state);
    let ranking = round.host.scan(move |rows| {
        let mut ranked = Vec::new();
        for (copy, needed) in copies.iter().zip(needs(rows, &copies)?) {
            let Some(needed) = needed.filter(|needed| *needed <= through) else { continue };
            let mut rank = tiering_state.access_times.lock().rank(&copy.multihash, needed);
            rank.has_links = has_links(rows, copy.multihash)?;
            ranked.push((*copy, needed, rank));
        }
        Ok(ranked)
    });
    ranking.await
}

/// Whether the catalog has recorded links from the block to other blocks, which it does when the block is pinned.
fn has_links(rows: &TieringCatalog, multihash: Multihash) -> Result<bool, ReadRowError> {
    for codec in rows.block_refs(&multihash)?.value.into_iter().flat_map(|block_refs| block_refs.linked) {
        if rows.links(&DagNodeId { multihash, codec })?.value.is_some_and(|links| !links.as_slice().is_empty()) {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn evictable(
    round: &TieringTaskRound<'_>,
    copies: &[ListedBlock],
) -> Result<Vec<Option<LogIndex>>, TieringError> {
    let copies = copies.to_vec();
    round.host.scan(move |rows| needs(rows, &copies)).await
}

fn needs(rows: &TieringCatalog, copies: &[ListedBlock]) -> Result<Vec<Option<LogIndex>>, ReadRowError> {
    let names: Vec<Multihash> = copies.iter().map(|copy| copy.multihash).collect();
    rows.evictable(&names)
}

impl PackPresence {
    /// The copies that may be evicted: all except those whose packs are missing from the bucket.
    async fn dispensable(
        &mut self,
        round: &TieringTaskRound<'_>,
        copies: Vec<ListedBlock>,
    ) -> Result<Vec<ListedBlock>, TieringError> {
        let located = round.host.scan(move |rows| {
            copies.into_iter().map(|copy| Ok((copy, rows.located(&copy.multihash)?))).collect::<Result<Vec<_>, _>>()
        });
        let mut dispensable = Vec::new();
        for (copy, at) in located.await? {
            match at {
                Some(at) if self.lacks(round, &at.pack).await? => round.work.tiering_state.suspect(at.pack.id),
                Some(_) | None => dispensable.push(copy),
            }
        }
        Ok(dispensable)
    }

    /// Whether the bucket reports the pack as missing. Fails if the whole prefix is gone.
    async fn lacks(&mut self, round: &TieringTaskRound<'_>, pack: &PackRecord) -> Result<bool, TieringError> {
        if !self.has_failed && !self.is_there.contains_key(&pack.id) {
            let asking = async { round.prefix().await?.has(pack).await }.boxed();
            match select(asking, round.member.sleep(round.policy.beat * RESPONSE_BEATS)).await {
                Either::Left((Ok(is_there), _)) => {
                    if self.is_there.len() >= RESPONSES_MAX {
                        self.is_there.pop_last();
                    }
                    self.is_there.insert(pack.id, is_there);
                }
                Either::Left((Err(error @ (TieringError::Unmarked { .. } | TieringError::TakenOver { .. })), _)) => {
                    return Err(error);
                }
                Either::Left((Err(_), _)) | Either::Right(_) => self.has_failed = true,
            }
        }
        Ok(self.is_there.get(&pack.id) == Some(&false))
    }
}

impl EvictableBytes {
    fn add(&mut self, rank: EvictionRank, bytes: u64, needed: LogIndex) {
        let sum = self.0.entry(rank).or_default();
        *sum = (sum.0 + bytes, sum.1.max(needed));
        if self.0.len() > RANKS_MAX {
            let share = self.0.values().map(|(bytes, _)| bytes).sum::<u64>().div_ceil(RANKS_MAX as u64 / 2);
            let mut carried = (0, LogIndex::ZERO);
            let mut left = self.0.len();
            self.0.retain(|_, sum| {
                (*sum, left) = ((sum.0 + carried.0, sum.1.max(carried.1)), left - 1);
                let stays = share <= sum.0 || left == 0;
                carried = if stays { (0, LogIndex::ZERO) } else { *sum };
                stays
            });
        }
    }

    /// Finds the lowest rank up to which the copies total `wanted` bytes, or else the highest rank. Returns that rank
    /// and the last log entry that needs one of those copies; `None` if there are no copies.
    fn covering(&self, wanted: u64) -> Option<(EvictionRank, LogIndex)> {
        let mut sum = 0;
        let mut through = LogIndex::ZERO;
        let mut last = None;
        for (rank, (bytes, needed)) in &self.0 {
            (sum, through, last) = (sum + bytes, through.max(*needed), Some(*rank));
            if wanted <= sum {
                break;
            }
        }
        Some((last?, through))
    }
}

const RECOUNT_BEATS: u32 = 600;

const RANKS_MAX: usize = 4_096;

const RESPONSES_MAX: usize = 1 << 20;

/// How long an eviction waits for the bucket to confirm that a pack exists, in beats (100 ms by default).
const RESPONSE_BEATS: u32 = 30;

/// The maximum number of beats that an eviction waits for a log compaction. A snapshot for another member may retain
/// the log for longer.
const COMPACTION_BEATS: u32 = 30;

#[cfg(test)]
mod tests {
    use blockraft_blocks::HashCode;

    use super::{EvictableBytes, LogIndex, Multihash, RANKS_MAX};
    use crate::tiering::access_times::AccessTimes;

    #[test]
    fn ranks_stay_bounded_and_cover_little_more_than_the_wanted_bytes() {
        let mut ranks = EvictableBytes::default();
        let access_times = AccessTimes::default();
        let name = Multihash::of(HashCode::Blake3, b"");
        assert_eq!(ranks.covering(1), None);
        // Add the log indexes in a shuffled order, as a real store would yield them: it lists its copies in hash order.
        for index in (0..100_000).map(|number| LogIndex(number * 61_803 % 100_000 + 1)) {
            ranks.add(access_times.rank(&name, index), 10, index);
        }
        assert!(ranks.0.len() <= RANKS_MAX);
        assert!((25_000..26_000).contains(&ranks.covering(250_000).unwrap().1.0));
        assert_eq!(ranks.covering(u64::MAX).unwrap().1, LogIndex(100_000));
    }
}
