//! Reads whether a catalog comparison has found an inconsistency.

use blockraft_table::table::Table;

use crate::audit::names::AUDIT_ALARM;
use crate::reader::CatalogReader;
use crate::storage::consistent_view::ReadRowError;

impl<T: Table> CatalogReader<T> {
    /// Whether the members' catalogs were found to differ or to have wrong counts. If so, they can't be trusted to say
    /// that data is unneeded.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn is_suspect(&self) -> Result<bool, ReadRowError> {
        let view = self.view();
        let (_, keys) = self.moment(view.as_ref())?;
        Ok(view.get(&keys.reference(AUDIT_ALARM)).map_err(|source| ReadRowError::Table { source })?.is_some())
    }
}
