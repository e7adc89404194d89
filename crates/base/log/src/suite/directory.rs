//! The location at which the suite opens and reopens a store.

use crate::store::LogStore;

/// A location that keeps a log while no process has it open, such as a temporary directory or a simulated disk.
pub trait Directory {
    /// Opens the log store as a newly started process would. The store is empty at the first call.
    ///
    /// The suite drops a store and its readers before the next call.
    fn open(&self) -> Box<dyn LogStore>;

    /// Cuts the power while no store is open: data that isn't durable is lost.
    fn cut_power(&self) -> PowerCutOutcome {
        PowerCutOutcome::Impossible
    }

    /// Records the current disk contents, so that `lose_tail` can revert to them. Called while no store is open.
    fn remember(&self) {}

    /// Reverts the log's entries to their state at the last `remember` call, like a disk that has ignored all syncs
    /// since then. Called while no store is open.
    ///
    /// Data that a store keeps separately from the entries, in order to detect such a loss, is not reverted.
    fn lose_tail(&self) -> TailLossSupport {
        TailLossSupport::Impossible
    }
}

/// Whether a directory can simulate the loss of a log's last entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TailLossSupport {
    /// The last entries were lost.
    Done,
    /// The directory can't simulate losing a log's last entries, so the suite doesn't check how the store reports such
    /// a loss.
    Impossible,
}

/// Whether the power could be cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PowerCutOutcome {
    /// The power was cut.
    Done,
    /// The power can't be cut: durability is checked only by opening the store again.
    Impossible,
}
