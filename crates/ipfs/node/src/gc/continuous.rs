//! Continuous garbage collection: the leader removes old unpinned blocks at a limited rate.

use core::time::Duration;
use std::sync::{Arc, Weak};

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::consistent_view::ReadRowError;
use blockraft_catalog::{BlockRecord, DagCommand, DagOutcome, Names};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::{LogIndex, Role};
use thiserror::Error;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tracing::{debug, info, warn};

use crate::driver::NodeDriver;
use crate::gc::policy::{GcMode, GcPolicy, GcState};
use crate::gc::sweep::GcPage;
use crate::node::{Node, NodeState};
use crate::read::read_error::ReadError;
use crate::read::reader::BlockReader;
use crate::runtime;
use crate::write::writer::CommandWriter;

/// Counts and sizes of the unpinned blocks on one page of the block listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnpinnedBlockSummary {
    /// The number and total size of all unpinned blocks on the page, whatever their age.
    pub unpinned: GcPage,
    /// The number of blocks that are old enough for continuous GC.
    pub old_blocks: u64,
    /// The total size in bytes of the blocks that are old enough for continuous GC.
    pub old_bytes: u64,
}

/// Collects garbage while this node is the leader and its policy enables continuous GC.
#[derive(Debug)]
pub(crate) struct GarbageCollector {
    pub(crate) gc: Arc<GcState>,
    pub(crate) driver: NodeDriver,
    pub(crate) reader: BlockReader,
    pub(crate) writer: CommandWriter,
    /// A weak reference, so that this task doesn't keep the node's state alive after its last handle is dropped.
    pub(crate) shared: Weak<NodeState>,
}

/// The progress of one GC pass over all blocks in the catalog.
#[derive(Debug, Default)]
struct GcWalk {
    stage: GcStage,
    is_paused: bool,
    after: Option<Multihash>,
    blocks: u64,
    bytes: u64,
}

#[derive(Clone, Copy, Debug, Default)]
enum GcStage {
    /// Continuous GC isn't running on this node, or has only just started.
    #[default]
    New,
    Walks,
    RestsUntil(Instant),
}

/// An uninterrupted period in which pins block garbage collection.
#[derive(Debug, Default)]
struct GcPause {
    since: Option<Instant>,
    /// How long the GC pause had lasted when the last warning about it was logged.
    warned: Duration,
}

impl GcPause {
    /// Returns the length of the pause when a warning is due, which is once per [`LONG_PAUSE`].
    fn overdue(&mut self, now: Instant) -> Option<Duration> {
        let length = now.saturating_duration_since(*self.since.get_or_insert(now));
        if length < self.warned + LONG_PAUSE {
            return None;
        }
        self.warned = length;
        Some(length)
    }
}

/// Why a GC walk didn't continue.
#[derive(Debug, Error)]
enum WalkError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Write(#[from] WriteError),
}

impl GarbageCollector {
    pub(crate) fn of(shared: &Arc<NodeState>) -> Self {
        Self {
            gc: Arc::clone(&shared.gc),
            driver: shared.driver.clone(),
            reader: shared.reader.clone(),
            writer: shared.writer.clone(),
            shared: Arc::downgrade(shared),
        }
    }

    /// Runs until the node has stopped. Every node tracks the ages of log entries, so that a new leader already knows
    /// them.
    pub(crate) async fn run(self) {
        let mut polls = interval(POLL_PERIOD);
        polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut walk = GcWalk::default();
        let mut pause = GcPause::default();
        loop {
            tokio::select! {
                biased;
                () = self.writer.closed() => return,
                _ = polls.tick() => {}
            }
            let policy = match self.settled() {
                Ok(settled) => self.gc.note(settled),
                Err(error) => {
                    warn!(error = &error as &dyn core::error::Error, "ages_not_noted");
                    continue;
                }
            };
            // Every node tracks the incomplete pins, because any node may be asked to run GC.
            if let Err(error @ ReadError::Storage { .. }) = self.reader.follow_pins().await {
                warn!(error = &error as &dyn core::error::Error, "pins_unreadable");
            }
            if policy.mode == GcMode::Off || runtime::task_roles(self.driver.roles()).borrow().role != Role::Leader {
                walk = GcWalk::default();
                pause = GcPause::default();
                continue;
            }
            if !walk.is_paused {
                pause = GcPause::default();
            } else if let Some(length) = pause.overdue(Instant::now()) {
                let advice = self.reader.pause_advice().await.unwrap_or_default();
                warn!(seconds = length.as_secs(), advice, "collection_paused_by_pins");
            }
            if self.writer.is_busy() {
                continue;
            }
            match self.go_on(&mut walk, policy).await {
                Ok(()) => {}
                Err(WalkError::Write(WriteError::Stopping) | WalkError::Read(ReadError::Stopping)) => return,
                Err(error) => debug!(error = &error as &dyn core::error::Error, "collection_paused"),
            }
        }
    }

    async fn go_on(&self, walk: &mut GcWalk, policy: GcPolicy) -> Result<(), WalkError> {
        match walk.stage {
            GcStage::RestsUntil(end) if Instant::now() < end => return Ok(()),
            GcStage::RestsUntil(_) => *walk = GcWalk { stage: GcStage::Walks, ..GcWalk::default() },
            GcStage::Walks => {}
            GcStage::New => {
                // Send a GC command without blocks, to switch the catalog to age-based protection. Until the cluster's
                // first GC command, an open import protects all blocks; afterwards, its blocks are protected by their
                // age.
                self.collect(&[], LogIndex::ZERO).await?;
                let GcPolicy { grace, blocks_per_second, .. } = policy;
                info!(grace_seconds = grace.as_secs(), blocks_per_second, "began_to_collect");
                walk.stage = GcStage::Walks;
            }
        }
        let before = self.gc.old_before();
        // Collect nothing until the cluster's first GC command is itself old enough. A block that was unpinned before
        // that command has its age measured from its put, so it could be deleted too early.
        if self.reader.rows.collects_since().is_none_or(|since| before <= since) {
            return Ok(());
        }
        let mut budget = policy.blocks_per_second.max(1) as usize;
        for _ in 0..PAGES_PER_POLL {
            let page = self.reader.collectable(walk.after, LIST_LIMIT_MAX, Consistency::Local).await?.value;
            let is_old = |(_, row): &&(Multihash, BlockRecord)| row.created.index < before;
            let names: Vec<Multihash> = page.rows.iter().filter(is_old).map(|(name, _)| *name).take(budget).collect();
            if !names.is_empty() {
                let node = Node { shared: self.shared.upgrade().ok_or(WriteError::Stopping)? };
                node.hold_all_references().await?;
            }
            // Exclude the blocks that an incomplete pin needs: a DAG that is being pinned may consist of old blocks.
            let unneeded = self.reader.unneeded(names.iter().copied().collect()).await?;
            walk.is_paused = unneeded.is_none();
            let Some(unneeded) = unneeded.map(Vec::from_iter) else { return Ok(()) };
            if !unneeded.is_empty() {
                let Some((blocks, bytes)) = self.collect(&unneeded, before).await? else { return Ok(()) };
                walk.blocks += blocks;
                walk.bytes += bytes;
            }
            budget -= names.len();
            if budget == 0 {
                walk.after = names.last().copied();
                return Ok(());
            }
            walk.after = page.next;
            if page.next.is_none() {
                info!(blocks = walk.blocks, bytes = walk.bytes, "collected");
                let rest = (policy.grace / WALKS_PER_GRACE).min(REST_MAX);
                walk.stage = GcStage::RestsUntil(Instant::now() + rest);
                return Ok(());
            }
        }
        Ok(())
    }

    /// Commits GC commands for those of `names` that are older than the entry `before`. Returns the number and total
    /// size of the deleted blocks; `None` while an import protects all blocks.
    async fn collect(&self, names: &[Multihash], before: LogIndex) -> Result<Option<(u64, u64)>, WriteError> {
        let mut all = (0, 0);
        // Send one GC command even if there is no block to delete: the cluster's first GC command changes how imports
        // protect blocks.
        let lists = if names.is_empty() { vec![Names::default()] } else { Names::lists(names).collect() };
        for names in lists {
            match self.writer.run(DagCommand::CollectOlder { names, before }).await?.dag {
                Some(DagOutcome::Collected { blocks, bytes }) => all = (all.0 + u64::from(blocks), all.1 + bytes),
                _ => return Ok(None),
            }
        }
        Ok(Some(all))
    }

    /// Returns the last entry before the oldest open import, or the last applied entry if there is none. Later blocks
    /// start to age only when those imports end.
    fn settled(&self) -> Result<LogIndex, ReadRowError> {
        let imports = self.reader.rows.imports()?;
        let oldest = imports.value.iter().map(|(import, _)| import.opened).min();
        Ok(oldest.map_or(imports.position.index, LogIndex::previous))
    }
}

/// How often the leader runs a GC step, and every node records the time for tracking the age of log entries.
const POLL_PERIOD: Duration = Duration::from_secs(1);

/// How long pins may block GC before a warning is logged, and the interval between such warnings.
const LONG_PAUSE: Duration = Duration::from_secs(600);

/// The maximum number of pages read per poll, low enough not to slow down concurrent client reads.
const PAGES_PER_POLL: usize = 10;

/// The target number of GC passes per grace period: the pause between passes is the grace period divided by this
/// number.
const WALKS_PER_GRACE: u32 = 24;

/// The maximum pause between two GC passes.
const REST_MAX: Duration = Duration::from_secs(3_600);

#[cfg(test)]
mod tests;
