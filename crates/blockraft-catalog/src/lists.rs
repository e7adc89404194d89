//! The index of pins by time and by name, for all pins and for each owner.
//!
//! The index follows from the pins and the backlog alone, so it is updated once, at the end of a run.

pub(crate) mod backlog;
pub(crate) mod entry;
pub(crate) mod query;
pub(crate) mod search;
pub(crate) mod tag;
pub(crate) mod timeline;
pub(crate) mod update;
