//! The location at which the suite opens and reopens a store.

use crate::store::LogStore;

/// A location that keeps a log while no process has it open, such as a temporary directory or a simulated disk.
pub trait Directory {
    /// Opens the log like a starting process; empty at first.
    ///
    /// The suite drops a store and its readers before the next call.
    fn open(&self) -> Box<dyn LogStore>;

    /// Cuts the power while no store is open: data that isn't durable is lost.
    fn cut_power(&self) -> PowerCutOutcome {
        PowerCutOutcome::Impossible
    }

    /// Remembers the data on the disk, while no store is open.
    fn remember(&self) {}

    /// Reverts to the entries of the last `remember` call, like a disk that has ignored all syncs since then. Called
    /// while no store is open.
    ///
    /// Data that a store keeps beside the entries, in order to notice such a loss, stays as it is.
    fn lose_tail(&self) -> TailLossSupport {
        TailLossSupport::Impossible
    }
}

/// Whether a directory can simulate the loss of a log's last entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TailLossSupport {
    /// The last entries were lost.
    Done,
    /// The loss can't be simulated, so the suite doesn't check how the store reports one.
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
