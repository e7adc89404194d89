//! The directory of a table under test.

use crate::table::Table;

/// A location that keeps a table while no process has it open, such as a temporary directory or a simulated disk.
pub trait Directory {
    /// Opens the table as a newly started process would; empty at first. The suite drops a table before opening the
    /// next.
    fn open(&self) -> Box<dyn Table>;

    /// Simulates a power cut while no table is open: data not yet durable may be lost.
    fn cut_power(&self) -> PowerCutSupport {
        PowerCutSupport::Impossible
    }
}

/// Whether a directory can simulate a power cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PowerCutSupport {
    /// The power was cut.
    Done,
    /// Power cuts are not supported: durability is checked only by reopening.
    Impossible,
}
