//! The references through which members compare their catalogs.

use crate::references::reserved::ReservedReferenceKind;

/// The name prefix of all references that catalog comparisons use. A restored catalog has none of them.
pub const AUDIT_REFERENCES: &str = ReservedReferenceKind::Audit.prefix();

/// Setting this reference starts a catalog comparison.
pub const AUDIT_ROUND: &str = "blockraft/audit/round";

/// This reference is set when a comparison finds an inconsistency, and exists until a later one finds none.
pub const AUDIT_ALARM: &str = "blockraft/audit/alarm";
