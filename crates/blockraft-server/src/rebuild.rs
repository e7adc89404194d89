//! Rebuilds a damaged catalog from the log, or from the other members.

pub(crate) mod kept;
pub(crate) mod membership_file;
pub(crate) mod replacement;
mod turn;
pub(crate) mod watch;
