//! The node's part of a backup.

pub(crate) mod open;
