//! Opens a node's four replaceable components (log, catalog table, block store and transport), and enforces the safety
//! rules for custom ones.

pub(crate) mod custom;
pub(crate) mod file_watch;
pub(crate) mod record;
pub(crate) mod segments;
pub(crate) mod stores;
