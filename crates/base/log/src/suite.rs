//! The conformance suite: run it against your own [`LogStore`](crate::store::LogStore) in about ten lines.
//!
//! ```
//! use blockraft_log::{LogStore, MemoryDisk, suite};
//!
//! struct Rig(MemoryDisk);
//!
//! impl suite::Directory for Rig {
//!     fn open(&self) -> Box<dyn LogStore> {
//!         Box::new(self.0.open())
//!     }
//!     fn cut_power(&self) -> suite::PowerCutOutcome {
//!         self.0.cut_power();
//!         suite::PowerCutOutcome::Done
//!     }
//! }
//!
//! suite::run(&|| Box::new(Rig(MemoryDisk::new())))?;
//! # Ok::<(), suite::LogContractViolation>(())
//! ```
//!
//! The suite is deterministic: a store that fails once fails again, at the same check and with the same message. The
//! suite can't prove that a store survives a real power cut, a damaged file or a killed process; the store needs its
//! own tests for such cases.

mod claims;
mod directory;
mod model_log;
mod random;

use core::ops::Range;

use thiserror::Error;

pub use self::directory::{Directory, PowerCutOutcome, TailLossSupport};

/// A requirement of the interface that a store violates.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("the store fails the check `{claim}`: {what}")]
pub struct LogContractViolation {
    /// The name of the violated requirement.
    pub claim: &'static str,
    /// The observed and the expected result.
    pub what: String,
}

/// Checks a store against every requirement of the interface, each in a fresh and empty directory, and stops at the
/// first violation.
///
/// # Errors
///
/// The [`LogContractViolation`].
///
/// # Panics
///
/// If the store panics.
pub fn run(fresh: &dyn Fn() -> Box<dyn Directory>) -> Result<(), LogContractViolation> {
    for (claim, check) in claims::CLAIMS {
        check(fresh().as_ref()).map_err(|what| LogContractViolation { claim, what })?;
    }
    run_random(fresh, 0..SEEDS)
}

/// Checks a store by random operations alone, each seed in a fresh and empty directory.
///
/// [`run`] uses only the first few seeds; call this function to run more.
///
/// # Errors
///
/// The [`LogContractViolation`], with the seed.
///
/// # Panics
///
/// If the store panics.
pub fn run_random(fresh: &dyn Fn() -> Box<dyn Directory>, mut seeds: Range<u64>) -> Result<(), LogContractViolation> {
    let violation = |what| LogContractViolation { claim: random::CLAIM, what };
    seeds.try_for_each(|seed| random::check(fresh().as_ref(), seed).map_err(violation))
}

const SEEDS: u64 = 10;
