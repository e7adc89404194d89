//! The index of pins by time and by name, for all pins and for each owner.
//!
//! The index depends only on the pins and on the backfill progress (`PinIndexBacklog`), so it is updated once per batch
//! of applied entries instead of per command.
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
