//! The background work on pins, as futures over a [`Host`]. The crate has no runtime and no clock, so a node and the
//! simulator run the same code.
//!
//! - [`lead`] finishes what requests have left: it fills, abandons, replaces, releases, measures and converts pins, and
//!   refunds lost uploads.
//! - [`report_clock`] and [`expire_pins`] end pins whose time has come.
//! - [`Guard`] keeps a collection away from the blocks that incomplete pins have yet to hold.
//!
//! A chore may act on old knowledge. The catalog decides each rule when it applies the chore's command.

mod agenda;
mod backfill;
mod chores;
mod doubt;
mod expiry;
mod guard;
mod host;
mod leader;
mod progress;
#[cfg(test)]
mod quota_tests;
mod refunds;
mod scan;

pub use chores::finish_replacement;
pub use expiry::{ClockHost, expire_pins, report_clock};
pub use guard::{Guard, Pause};
pub use host::{Filled, Host, KeeperError, Replica, Rows};
pub use leader::lead;
