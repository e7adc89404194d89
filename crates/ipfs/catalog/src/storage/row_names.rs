//! The set of blocks that have rows at one moment.

use blockraft_blocks::Multihash;

use crate::storage::consistent_view::{ReadRowError, rows_of};
use crate::storage::keys::KeySpace;
use crate::storage::row::StorageSlot;
use blockraft_table::table::View;

/// The multihashes in a catalog's rows at one moment, unaffected by later entries.
///
/// While a `CatalogMultihashView` exists, the table can't reclaim the space of replaced rows, so drop the value soon.
pub struct CatalogMultihashView<'a> {
    view: Box<dyn View + 'a>,
    group: KeySpace,
}

impl<'a> CatalogMultihashView<'a> {
    pub(crate) const fn new(view: Box<dyn View + 'a>, group: KeySpace) -> Self {
        Self { view, group }
    }

    /// For each block, whether a row for it existed at that moment, in the current state or in a snapshot in the other
    /// slot, so that its payload is needed.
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
