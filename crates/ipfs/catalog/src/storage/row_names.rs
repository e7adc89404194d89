//! A point-in-time view of which blocks are in the catalog.

use blockraft_blocks::Multihash;

use crate::storage::consistent_view::{ReadRowError, rows_of};
use crate::storage::keys::KeySpace;
use crate::storage::row::StorageSlot;
use blockraft_table::table::View;

/// A point-in-time view of which blocks are in a catalog, unaffected by later entries.
///
/// While a `CatalogMultihashView` exists, the table can't reclaim the space of overwritten records, so drop the value
/// soon.
pub struct CatalogMultihashView<'a> {
    view: Box<dyn View + 'a>,
    group: KeySpace,
}

impl<'a> CatalogMultihashView<'a> {
    pub(crate) const fn new(view: Box<dyn View + 'a>, group: KeySpace) -> Self {
        Self { view, group }
    }

    /// For each block, whether its payload is needed: whether the block was in the catalog, or in a snapshot in the
    /// inactive storage slot, when this view was taken.
    ///
    /// # Errors
    /// The table is damaged or can't be read; never because a block is absent.
    pub fn include_many(&self, multihashes: &[Multihash]) -> Result<Vec<bool>, ReadRowError> {
        let rows = |slot, names: &[Multihash]| rows_of(self.view.as_ref(), self.group.in_slot(slot), names);
        let first = rows(StorageSlot::First, multihashes)?;
        let rest = multihashes.iter().zip(&first).filter(|(_, row)| row.is_none()).map(|(name, _)| *name);
        let mut second = rows(StorageSlot::Second, &Vec::from_iter(rest))?.into_iter();
        Ok(first.iter().map(|row| row.is_some() || second.next().flatten().is_some()).collect())
    }
}

impl core::fmt::Debug for CatalogMultihashView<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("CatalogMultihashView").finish_non_exhaustive()
    }
}
