//! A member without a limit on its local bytes fetches the packed blocks that it lacks, as after a join or a restore.
//!
//! A first pass over the packs counts the missing bytes, and a second pass fetches the blocks. No progress is persisted
//! apart from the fetched copies.
//!
//! If fetching would leave less free space than 1 GiB plus an eighth of the missing bytes, the member fetches nothing
//! and reports the problem.

use core::sync::atomic::Ordering;
use core::time::Duration;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::tiering::{CommandPosition, PackRecord};
use blockraft_objects::ErrorKind;

use crate::tiering::error::TieringError;
use crate::tiering::fetch_back::fetch_pack;
use crate::tiering::tiering_context::{IDLE, PauseBeats, TieringTaskRound};

#[derive(Debug, Default)]
pub(crate) struct LocalStoreRefiller {
    /// When the missing bytes were last counted, and the interval until the next count.
    counted: Option<(Duration, Duration)>,
    /// The number of missing bytes that have yet to be fetched.
    wanted: u64,
    /// The id of the last pack that the fetching pass has handled.
    after: CommandPosition,
    /// The number of adopted epochs when the missing bytes were last counted. An adoption triggers a new count.
    adopted: usize,
}

impl LocalStoreRefiller {
    /// Counts the missing bytes if that is due, and fetches the missing blocks of the next pack.
    pub(crate) async fn round(&mut self, round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
        let is_due = self.counted.is_none_or(|(at, rest)| round.has_passed(Some(at), rest));
        let is_outdated = round.work.tiering_state.current_lacking_bytes(round.host.rows()).is_none();
        if is_due || is_outdated || self.adopted != round.tier.adopted.len() {
            self.count(round).await?;
        }
        if self.wanted == 0 {
            return Ok(IDLE);
        }
        // Refuse to fill the disk: without `local_bytes`, nothing would evict these copies again.
        if round.member.free_bytes().await.is_some_and(|free| free < self.wanted + self.wanted / 8 + SPARE_BYTES) {
            return Err(TieringError::Local(
                "not enough space for all packed blocks: enlarge the disk, or set `local_bytes`".into(),
            ));
        }
        let after = self.after;
        let Some(pack) = round.host.scan(move |rows| rows.packs(after, 1)).await?.pop() else {
            self.after = CommandPosition::ZERO;
            self.wanted = 0;
            return Ok(IDLE);
        };
        let before = if is_wanted(round, &pack) { lacking(round, pack.id).await? } else { 0 };
        if before == 0 {
            self.after = pack.id;
            return Ok(0);
        }
        let fetched = fetch_pack(round, &mut None, pack.id).await;
        let gained = before.saturating_sub(lacking(round, pack.id).await?);
        self.wanted = self.wanted.saturating_sub(gained);
        if let Some(bytes) = &mut *round.work.tiering_state.lacking_bytes.lock() {
            *bytes = bytes.saturating_sub(gained);
        }
        // Skip a pack that the bucket refuses to read, such as an archived one, so that it doesn't block the later
        // packs.
        let is_refused = matches!(&fetched, Err(TieringError::Bucket(error)) if error.kind() == ErrorKind::Refused);
        if fetched.is_ok() || is_refused && round.prefix().await?.check_marker().await.is_ok() {
            self.after = pack.id;
        }
        fetched.map(|_| 0)
    }

    async fn count(&mut self, round: &TieringTaskRound<'_>) -> Result<(), TieringError> {
        if self.counted.is_none() {
            // Catch up with the log before first counting the missing bytes: catching up may install a snapshot, which
            // adds packed blocks without their payloads.
            round.member.catch_up().await?;
        }
        let snapshots = round.host.rows().installed_snapshots();
        let begun = round.host.now();
        let mut after = CommandPosition::ZERO;
        let mut all = 0;
        let mut wanted = 0;
        loop {
            let packs = round.host.scan(move |rows| rows.packs(after, LIST_LIMIT_MAX)).await?;
            let Some(last) = packs.last() else { break };
            after = last.id;
            for pack in packs.iter().filter(|pack| pack.live.blocks > 0) {
                let bytes = lacking(round, pack.id).await?;
                all += bytes;
                wanted += if is_wanted(round, pack) { bytes } else { 0 };
            }
        }
        *round.work.tiering_state.lacking_bytes.lock() = Some(all);
        round.work.tiering_state.counted_snapshots.store(snapshots, Ordering::SeqCst);
        let now = round.host.now();
        // Pause for 100 times as long as this count of the missing bytes took, so that counting takes about 1% of the
        // time. The upper limit on the pause guards against a clock jump.
        let rest = (100 * now.saturating_sub(begun)).min(REST_MAX).max(round.policy.beat * RECOUNT_BEATS);
        let after = if self.wanted == 0 { CommandPosition::ZERO } else { self.after };
        *self = Self { counted: Some((now, rest)), wanted, after, adopted: round.tier.adopted.len() };
        Ok(())
    }
}

/// Whether the pack's blocks should be fetched. Damaged packs are left for the leader to repair, and inherited packs
/// aren't copied until `bucket adopt`.
fn is_wanted(round: &TieringTaskRound<'_>, pack: &PackRecord) -> bool {
    !pack.is_damaged && !round.tier.borrows(pack)
}

/// Sums the sizes of the pack's blocks that have no local copy. The empty block counts as one byte.
async fn lacking(round: &TieringTaskRound<'_>, id: CommandPosition) -> Result<u64, TieringError> {
    let mut after = None;
    let mut bytes = 0;
    loop {
        let page = round.host.scan(move |rows| rows.contents(Some(id), after.as_ref())).await?.value;
        let Some(last) = page.last() else { return Ok(bytes) };
        after = Some(*last);
        for blocks in page.chunks(LIST_LIMIT_MAX) {
            let has = round.member.has_copies(&blocks.iter().map(|block| block.name).collect::<Vec<_>>()).await?;
            let missing = blocks.iter().zip(has).filter(|(_, has)| !has);
            bytes += missing.map(|(block, _)| u64::from(block.length.max(1))).sum::<u64>();
        }
    }
}

/// The minimum disk space in bytes that must stay free for puts after evicted blocks are copied back: twice the block
/// store's default reserve.
const SPARE_BYTES: u64 = 1 << 30;

const RECOUNT_BEATS: u32 = 600;

const REST_MAX: Duration = Duration::from_secs(24 * 60 * 60);
