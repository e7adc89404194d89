//! The comparison of the members' catalogs.
//!
//! An entry begins a round. Each member reads its catalog as of that entry, and reports in a reference of its own. The
//! leader turns the reports into the alarm, which the catalog obeys.

pub(crate) mod reading;
pub(crate) mod records;
pub(crate) mod task;

#[cfg(test)]
mod tests;
