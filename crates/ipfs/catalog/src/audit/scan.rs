//! A paged scan of records that the caller can cancel.

use blockraft_table::table::View;
use thiserror::Error;

use crate::storage::consistent_view::{ReadRowError, scan};
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::overlay::{after_prefix, behind};

/// Why a catalog check didn't finish.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AuditError {
    /// The caller cancelled the check.
    #[error("the check of the catalog was cancelled")]
    Cancelled,
    /// The table couldn't be read.
    #[error(transparent)]
    Read(#[from] ReadRowError),
}

#[derive(Clone, Copy)]
pub(super) struct AuditScan<'a> {
    pub(super) view: &'a dyn View,
    pub(super) keys: KeySpace,
    pub(super) should_continue: &'a dyn Fn() -> bool,
}

/// A callback that receives the part of a key after the prefix, and the record.
pub(super) type RecordVisitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<(), AuditError>;

impl AuditScan<'_> {
    /// Visits all records of a kind, and returns their number.
    pub(super) fn all(self, kind: RecordKind, visit: RecordVisitor<'_>) -> Result<u64, AuditError> {
        self.pages(&self.keys.first(kind), if kind == RecordKind::Links { LINKS_PAGE } else { PAGE }, visit)
    }

    /// As [`all`](Self::all), for the keys with a prefix.
    pub(super) fn below(self, prefix: &[u8], visit: RecordVisitor<'_>) -> Result<u64, AuditError> {
        self.pages(prefix, PAGE, visit)
    }

    fn pages(self, prefix: &[u8], limit: usize, visit: RecordVisitor<'_>) -> Result<u64, AuditError> {
        let mut first = prefix.to_vec();
        let end = after_prefix(prefix.to_vec());
        let mut count = 0;
        loop {
            let pairs = scan(self.view, &first, &end, limit)?;
            for (key, record) in &pairs {
                if !(self.should_continue)() {
                    return Err(AuditError::Cancelled);
                }
                visit(key.get(prefix.len()..).unwrap_or_default(), record)?;
                count += 1;
            }
            let Some((last, _)) = pairs.into_iter().nth(limit - 1) else { return Ok(count) };
            first = behind(last);
        }
    }
}

const PAGE: usize = 1_024;

/// The number of link records per page. It is small because one record may take 4 MiB.
const LINKS_PAGE: usize = 16;
