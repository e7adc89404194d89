//! A conformance suite for implementations of [`Table`](crate::table::Table), usable in about ten lines.
//!
//! ```
//! use blockraft_table::{MemoryTable, Table, suite};
//!
//! struct Rig(MemoryTable);
//!
//! impl suite::Directory for Rig {
//!     fn open(&self) -> Box<dyn Table> {
//!         Box::new(self.0.clone())
//!     }
//!     fn cut_power(&self) -> suite::PowerCutSupport {
//!         self.0.cut_power(self.0.unflushed() / 2);
//!         suite::PowerCutSupport::Done
//!     }
//! }
//!
//! suite::run(&|| Box::new(Rig(MemoryTable::new())))?;
//! # Ok::<(), suite::TableContractViolation>(())
//! ```
//!
//! The suite can't test killed processes or damaged files; an implementation needs its own tests for those cases. One
//! check runs two concurrent threads; the results of all other checks are deterministic.

mod claims;
mod directory;

use thiserror::Error;

pub use directory::{Directory, PowerCutSupport};

/// A requirement of the [`Table`](crate::table::Table) trait that an implementation violates.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("the table fails the check `{claim}`: {what}")]
pub struct TableContractViolation {
    /// The name of the violated requirement.
    pub claim: &'static str,
    /// The observed and the expected result.
    pub what: String,
}

/// Checks all requirements, each in a fresh and empty directory, and stops at the first violation.
///
/// # Errors
/// The [`TableContractViolation`].
///
/// # Panics
/// If the table panics.
pub fn run(fresh: &dyn Fn() -> Box<dyn Directory>) -> Result<(), TableContractViolation> {
    for (claim, check) in claims::CLAIMS {
        check(fresh().as_ref()).map_err(|what| TableContractViolation { claim, what })?;
    }
    Ok(())
}
