//! The catalog audit, which compares the members' catalogs.
//!
//! A log entry begins an audit round. Each member reads its catalog as of that entry, and reports the result in its own
//! reference. From the reports, the leader raises or clears the alarm, which the catalog enforces.

pub(crate) mod reading;
pub(crate) mod records;
pub(crate) mod task;

#[cfg(test)]
mod tests;
