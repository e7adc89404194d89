//! The references through which members compare their catalogs.

use crate::references::reserved::Reserved;

/// The prefix of all references of comparisons. A restored catalog has none of them.
pub const AUDIT_REFERENCES: &str = Reserved::Audit.prefix();

/// The reference whose move begins a comparison.
pub const AUDIT_ROUND: &str = "blockraft/audit/round";

/// The reference that exists from a comparison that found a fault until one that finds none.
pub const AUDIT_ALARM: &str = "blockraft/audit/alarm";
