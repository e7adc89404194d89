//! The index of pins by time and by name, for all pins and for each owner.
//!
//! The index is derived from the pins and the backlog alone, so it is updated once, after a run of entries has been
//! applied.
//!
//! A tree of counters gives the number of pins in a time range, so a listing's cost depends on the page size instead of
//! the total number of pins.

pub(crate) mod backlog;
pub(crate) mod entry;
pub(crate) mod query;
pub(crate) mod search;
pub(crate) mod tag;
pub(crate) mod timeline;
pub(crate) mod update;
