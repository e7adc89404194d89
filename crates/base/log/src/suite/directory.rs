//! The place where the suite opens a store, again and again.

use crate::store::LogStore;

/// A place that holds a log while no process has the log open: a temporary directory, a simulated disk.
pub trait Directory {
    /// Opens the log like a starting process; empty at first.
    ///
    /// The suite drops a store and its readers before the next call.
    fn open(&self) -> Box<dyn LogStore>;

    /// Cuts the power while no store is open: data that isn't durable is lost.
    fn cut_power(&self) -> PowerCut {
        PowerCut::Impossible
    }

    /// Remembers the data on the disk, while no store is open.
    fn remember(&self) {}

    /// Returns to the entries remembered last, while no store is open, like a disk that has lied about its syncs since.
    ///
    /// Data that a store keeps beside the entries, in order to notice such a loss, stays as it is.
    fn lose_tail(&self) -> TailLoss {
        TailLoss::Impossible
    }
}

/// Whether the end of a log could be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TailLoss {
    /// The end is lost.
    Done,
    /// The end can't be lost: the suite doesn't check how a store reports a loss.
    Impossible,
}

/// Whether the power could be cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PowerCut {
    /// The power was cut.
    Done,
    /// The power can't be cut: claims about durability are checked only by opening the store again.
    Impossible,
}
