//! Rebuilds a damaged catalog from the log, or from the other members.

pub(crate) mod held_sweep;
pub(crate) mod membership_file;
pub(crate) mod replacement;
pub(crate) mod watch;
