//! Consistency checks for a catalog: its digest, a recount of the references that protect pinned blocks, and the
//! completeness of a DAG.
//!
//! Members coordinate a comparison of their catalogs (an audit) through reserved references. Each member [takes a
//! view](crate::CatalogReader::on_audit) of its catalog at the entry that sets [`AUDIT_ROUND`]. While [`AUDIT_ALARM`]
//! exists, no block is garbage-collected.

mod dag_check;
mod digest;
mod index_check;
mod lifetime_check;
mod marks;
pub(crate) mod names;
mod recount;
mod scan;
pub(crate) mod underflows;

pub use dag_check::DagCheck;
pub use names::{AUDIT_ALARM, AUDIT_REFERENCES, AUDIT_ROUND};
pub use recount::RecountReport;
pub use scan::AuditError;
