//! For blockraft's other crates. Any release may change these items.

pub use crate::apply_thread::{ApplyJob, ApplyQueue};
pub use crate::condition::LeaderLagLimit;
pub use crate::timed_log::{TimedLog, WriteTimer};
