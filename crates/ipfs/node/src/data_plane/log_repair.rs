//! At startup, fetches the missing local copies of blocks that log entries refer to, including entries that aren't
//! applied yet.
//!
//! Blocks are repaired a few at a time, and every block is retried until it has a copy. So no block is skipped, even if
//! there are very many or a peer starts late.

use core::time::Duration;
use std::collections::VecDeque;
use std::sync::Arc;

use blockraft_blocks::store::ReadError;
use blockraft_blocks::{BlockStore, Multihash};
use blockraft_catalog::{CatalogReader, Table};
use blockraft_node_core::member::inline_pending::PendingInlineBlocks;
use blockraft_node_core::member::replay::{self, ReferencedBlock};
use blockraft_node_core::payloads::{BlockDescriptor, ExchangeInput};
use thiserror::Error;
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tracing::{info, warn};

use crate::driver::NodeDriver;
use crate::scrub::state::{COMPARED_MAX, ScrubState};

/// The startup task that fetches missing copies of the blocks that the log refers to.
#[derive(Debug)]
pub(crate) struct LogRepair {
    pub(crate) driver: NodeDriver,
    pub(crate) blocks: Arc<dyn BlockStore>,
    pub(crate) rows: CatalogReader<Arc<dyn Table>>,
    /// Inlined blocks that have yet to be written to the block store, and so aren't missing.
    pub(crate) inline: Arc<PendingInlineBlocks>,
    pub(crate) scrub: watch::Sender<ScrubState>,
}

/// Why the repair of the blocks that the log references has ended early. It is not retried until the node's next start.
#[derive(Debug, Error)]
enum RepairError {
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
    #[error("can't look up blocks in the block store")]
    Store(#[from] ReadError),
}

/// A block requested from peers.
#[derive(Clone, Copy, Debug)]
struct RequestedBlock {
    referenced: ReferencedBlock,
    until: Instant,
}

impl LogRepair {
    /// Runs until every block in `named` has a copy or is deleted, or until the node stops.
    pub(crate) async fn run(self, named: Vec<ReferencedBlock>) {
        match self.repair(named).await {
            Ok(repaired) => info!(mended = repaired, "checked_blocks"),
            Err(RepairError::Stopped) => {}
            Err(error) => warn!(error = &error as &dyn std::error::Error, "mending_ended"),
        }
        self.scrub.send_modify(|state| state.is_repairing_log = false);
    }

    /// Fetches the missing ones among the `referenced` blocks from peers. Returns how many were missing.
    async fn repair(&self, referenced: Vec<ReferencedBlock>) -> Result<usize, RepairError> {
        let mut lost = VecDeque::new();
        for piece in referenced.chunks(CHECKED_AT_ONCE) {
            lost.extend(self.lost(piece.to_vec()).await?);
            // Yield after each batch: a store may respond without ever yielding, and heartbeats may share this thread.
            yield_now().await;
        }
        drop(referenced);
        let count = lost.len();
        if count > 0 {
            warn!(blocks = count, "blocks_without_copy");
        }
        let mut asked: Vec<RequestedBlock> = Vec::new();
        let mut polls = interval(POLL_INTERVAL);
        polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !lost.is_empty() || !asked.is_empty() {
            while asked.len() < ASKED_MAX {
                let Some(referenced) = lost.pop_front() else { break };
                let BlockDescriptor { name, length } = referenced.named;
                self.driver.gate(ExchangeInput::Repair { name, length }.into()).map_err(|_| RepairError::Stopped)?;
                asked.push(RequestedBlock { referenced, until: Instant::now() + ASKED_FOR });
            }
            let lacking =
                lost.iter().chain(asked.iter().map(|asked| &asked.referenced)).map(|referenced| referenced.named.name);
            self.scrub.send_if_modified(|state| {
                state.log_lacks = (lost.len() + asked.len() <= COMPARED_MAX).then(|| lacking.collect());
                // Return false, so that no watcher is notified: only health reports read `log_lacks`.
                false
            });
            polls.tick().await;
            let missing = self.lost(asked.iter().map(|asked| asked.referenced).collect()).await?;
            let missing: Vec<Multihash> = missing.iter().map(|referenced| referenced.named.name).collect();
            asked.retain(|asked| missing.contains(&asked.referenced.named.name));
            let (late, on_time) = asked.into_iter().partition(|asked| asked.until <= Instant::now());
            asked = on_time;
            let late: Vec<RequestedBlock> = late;
            lost.extend(late.iter().map(|asked| asked.referenced));
        }
        Ok(count)
    }

    async fn lost(&self, referenced: Vec<ReferencedBlock>) -> Result<Vec<ReferencedBlock>, RepairError> {
        // Use the current applied index, not the one at startup: since then, one entry may have renewed a block's
        // record, and a later one deleted it.
        let applied = self.rows.state().position.index;
        let mut lost = replay::lost(self.blocks.as_ref(), &self.rows, applied, referenced).await?;
        lost.retain(|referenced| !self.inline.holds(&referenced.named.name));
        Ok(lost)
    }
}

/// The maximum number of blocks requested from peers at a time. Below the data plane's limit for concurrent repairs,
/// since reads need repairs as well.
const ASKED_MAX: usize = 64;
const CHECKED_AT_ONCE: usize = 1_000;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long to wait for a requested block. Longer than the data plane keeps trying to fetch it.
const ASKED_FOR: Duration = Duration::from_secs(12);

#[cfg(test)]
mod tests;
