//! Reading whether a comparison has found a fault.

use blockraft_table::table::Table;

use crate::audit::names::AUDIT_ALARM;
use crate::reader::CatalogReader;
use crate::storage::consistent_view::RowError;

impl<T: Table> CatalogReader<T> {
    /// Whether the members' catalogs were found unequal or miscounted, so that they don't prove any data to be unneeded.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn is_suspect(&self) -> Result<bool, RowError> {
        let view = self.view();
        let (_, keys) = self.moment(view.as_ref())?;
        Ok(view.get(&keys.reference(AUDIT_ALARM)).map_err(|source| RowError::Table { source })?.is_some())
    }
}
