//! The background work on pins, as futures over a [`Host`]. The crate has no runtime and no clock, so a node and the
//! simulator run the same code.
//!
//! - [`lead`] finishes what requests have left: it fills, abandons, replaces, releases, measures and converts pins.
//! - [`Guard`] keeps a collection away from the blocks that incomplete pins have yet to hold.
//!
//! A chore may act on old knowledge. The catalog decides each rule when it applies the chore's command.

mod agenda;
mod chores;
mod guard;
mod host;
mod leader;
mod progress;
mod scan;

pub use chores::finish_replacement;
pub use guard::{Guard, Pause};
pub use host::{Filled, Host, KeeperError, Replica, Rows};
pub use leader::lead;
