//! Background tasks for pins, written as futures over a [`PinKeeperHost`]. This module has no runtime or clock of its
//! own, so a node and the simulator run the same code.
//!
//! - [`lead`] finishes work left over from requests. It completes, abandons, replaces, releases, measures and converts
//!   pins, and refunds the quota charged for lost uploads.
//! - [`report_clock`] and [`expire_pins`] remove expired pins.
//! - [`IncompletePinGcGuard`] prevents garbage collection of blocks that incomplete pins still need.
//!
//! A task may act on stale state. This is safe because the catalog validates each command when it applies it.
//! The tasks never check the cluster version: start them once the catalog has the newest one.
//!
//! The keeper's queues are served round-robin, so one pin can't block the others.

mod backfill;
mod clock_jump;
mod expiry;
mod guard;
mod host;
mod leader;
mod pin_queue;
mod progress;
#[cfg(test)]
mod quota_tests;
mod refunds;
mod scan;
mod tasks;

pub use expiry::{PinExpiryHost, expire_pins, report_clock};
pub use guard::{GcPause, IncompletePinGcGuard};
pub use host::{KeeperCatalog, PinKeeperError, PinKeeperHost, PinKeeperReplica, PinStepsOutcome};
pub use leader::lead;
pub use tasks::finish_replacement;
