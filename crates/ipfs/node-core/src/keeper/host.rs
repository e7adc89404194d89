//! The traits between the background tasks for pins and the process that runs them.

use core::fmt::Display;
use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_catalog::{CatalogReader, DagCommand, DagLinks, DagNodeId, DagOutcome, PinId, ReadRowError, Table};
use futures::channel::oneshot;
use thiserror::Error;

/// The catalog of the member.
pub type KeeperCatalog = CatalogReader<Arc<dyn Table>>;

/// A catalog with its blocks, and a clock.
#[async_trait]
pub trait PinKeeperReplica: Send + Sync {
    /// The catalog.
    fn rows(&self) -> &KeeperCatalog;

    /// The time since any fixed moment.
    fn now(&self) -> Duration;

    /// Runs blocking work.
    async fn run_offloaded(&self, work: Box<dyn FnOnce() + Send>);

    /// Reads the links from a block. An absent or malformed block has none.
    async fn read_links(&self, dag_node: DagNodeId) -> Result<DagLinks, PinKeeperError>;
}

/// A running member, as the background tasks for pins use it: it can also sleep, commit commands and advance pins.
#[async_trait]
pub trait PinKeeperHost: PinKeeperReplica {
    /// Waits, by the clock of [`now`](PinKeeperReplica::now).
    async fn sleep(&self, time: Duration);

    /// Commits a command. The local catalog may show the effect later.
    async fn commit(&self, command: DagCommand) -> Result<DagOutcome, PinKeeperError>;

    /// Advances a pin for a short time, by at least one step, and records the links that the pin is missing.
    async fn fill(&self, pin: PinId) -> Result<PinStepsOutcome, PinKeeperError>;

    /// Removes some outdated fetch records. Returns whether any records may be left.
    async fn tidy_fetches(&self) -> bool {
        false
    }
}

/// The state of a pin after some pinning steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PinStepsOutcome {
    /// The pin holds all its blocks.
    Complete,
    /// The pin is incomplete, and further steps can add more blocks to it.
    Partial,
    /// The pin can't advance, because all blocks that it still needs are absent.
    Lacks,
    /// A block is malformed, or exceeds a limit.
    Unfit,
    /// The pin was removed.
    Gone,
}

/// A failure that may not recur in a later attempt.
#[derive(Clone, Debug, Error)]
#[error("{text}")]
pub struct PinKeeperError {
    text: String,
    is_busy: bool,
}

impl PinKeeperError {
    /// A failure with the text of `cause`.
    pub fn new(cause: impl Display) -> Self {
        Self { text: cause.to_string(), is_busy: false }
    }

    /// Whether [`PinKeeperReplica::run_offloaded`] dropped a read, which says nothing about the storage.
    #[must_use]
    pub const fn is_busy(&self) -> bool {
        self.is_busy
    }
}

/// Reads catalog records outside the async runtime.
pub(crate) async fn read<T: Send + 'static>(
    replica: &(impl PinKeeperReplica + ?Sized),
    read: impl FnOnce(&KeeperCatalog) -> Result<T, ReadRowError> + Send + 'static,
) -> Result<T, PinKeeperError> {
    let rows = replica.rows().clone();
    let (done, result) = oneshot::channel();
    replica.run_offloaded(Box::new(move || drop(done.send(read(&rows))))).await;
    let busy =
        |_| PinKeeperError { text: "the node is too busy to read the pins, or is stopping".into(), is_busy: true };
    result.await.map_err(busy)?.map_err(PinKeeperError::new)
}
