//! Starts the log writer, the consensus loop and the state machine, as threads or as tasks.
//!
//! A server's threads, including those that other crates start:
//!
//! | thread | purpose |
//! |---|---|
//! | `raft` | The consensus loop. Owns the Raft core, the payload gate and the data plane, and does no I/O. |
//! | `apply`, `flush` | Apply committed entries in order; flush the catalog before log compaction. |
//! | `log`, `log-read` | Write all queued log batches with one sync; read entries. |
//! | `blocks-write`, `blocks-read-…` | Write queued blocks and compact segments; read payloads. |
//! | `table-write` | Writes buffered changes of the catalog and the segment index to RocksDB. |
//! | `snapshot`, `audit`, `dump` | Hold a fixed view of the catalog for a transfer, a comparison or a backup. |
//! | `http`, `swarm`, `bucket` | Separate tokio runtimes, so that hashing and encryption for them never delay a heartbeat. |
//! | `http-accept` | Accepts connections, and serves their health checks. |
//!
//! Consensus and the data plane share a thread, because storing and reclaiming a block must be ordered with the core's
//! steps.

use std::sync::Arc;

use blockraft_driver::internal::ApplyQueue;
use blockraft_driver::log_thread::StartLogError;
use blockraft_driver::{
    AppendGate, ApplyMode, Driver, DriverConfig, DriverFutureOptions, DriverHandle, DriverParts, LogThread, StartError,
    StateMachine,
};
use blockraft_log::LogStore;
use blockraft_node_core::member::inline_pending::PendingInlineBlocks;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::trace;

use crate::runtime;
use crate::simulation::BlockingWork;

/// Where the driver's loop runs, outside of a simulation.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsensusLoopPlacement {
    Thread,
    Task,
}

pub(crate) fn start_log(store: Box<dyn LogStore>) -> Result<LogThread, StartLogError> {
    if !runtime::is_simulated() {
        return LogThread::start(store);
    }
    let (log, writer) = LogThread::start_as_future(store, || runtime::delay(BlockingWork::Log))?;
    runtime::spawn(writer);
    Ok(log)
}

impl ConsensusLoopPlacement {
    pub(crate) fn start<SM: StateMachine, G: AppendGate>(
        self,
        config: DriverConfig,
        parts: DriverParts<SM, G>,
        inline: Arc<PendingInlineBlocks>,
    ) -> Result<DriverHandle<SM, G>, StartError> {
        if runtime::is_simulated() {
            let queue = Arc::<ApplyQueue>::default();
            let options =
                DriverFutureOptions::new(ApplyMode::Queue(Arc::clone(&queue))).with_clock(|| Instant::now().into_std());
            let (driver, driver_loop) =
                Driver::start_as_future_with(config, parts, options, |at| sleep_until(at.into()))?;
            runtime::spawn(driver_loop);
            runtime::spawn(queue.run(move |_| ready_to_apply(Arc::clone(&inline))));
            return Ok(driver);
        }
        if self == Self::Thread {
            return Driver::start(config, parts);
        }
        let timer = |at: std::time::Instant| sleep(at.saturating_duration_since(std::time::Instant::now()));
        let (driver, driver_loop) =
            Driver::start_as_future_with(config, parts, DriverFutureOptions::new(ApplyMode::Thread), timer)?;
        runtime::spawn(driver_loop);
        Ok(driver)
    }
}

/// In a simulation, waits until the next entries can be applied without blocking. The state machine blocks while too
/// many inlined blocks wait for the block store, which would hang the simulation.
async fn ready_to_apply(inline: Arc<PendingInlineBlocks>) {
    runtime::delay(BlockingWork::Apply).await;
    while !inline.has_space() {
        trace!("waited_for_inlined_blocks");
        sleep(runtime::POLL_PERIOD).await;
    }
}
