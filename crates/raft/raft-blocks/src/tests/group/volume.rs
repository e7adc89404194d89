//! A table in memory on a volume that its rows can fill.

use std::sync::Arc;

use blockraft_table::table::{FlushError, WriteError};
use blockraft_table::{KeyRange, MemoryTable, Table, TableDiskSpace, View, WriteBatch};
use parking_lot::Mutex;

/// The number of rows at which the volume is nearly full, if there is one. Clones are handles of the same volume.
#[derive(Clone, Debug, Default)]
pub(in crate::tests) struct Volume(Arc<Mutex<Option<u64>>>);

impl Volume {
    pub(in crate::tests) fn set_rows_max(&self, rows: Option<u64>) {
        *self.0.lock() = rows;
    }
}

/// Each row takes a MiB, so that a few commands fill the volume.
#[derive(Debug)]
pub(super) struct OnVolume(pub(super) MemoryTable, pub(super) Volume);

impl Table for OnVolume {
    fn view(&self) -> Box<dyn View + '_> {
        self.0.view()
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.0.write(batch)
    }

    fn space(&self) -> Option<TableDiskSpace> {
        let rows_max = *self.1.0.lock();
        let free_mib = rows_max.map_or(200, |max| (HEADROOM_MIB + max).saturating_sub(rows(&self.0)).max(8));
        let mut space = TableDiskSpace::default();
        space.volume_bytes = 256 << 20;
        space.free_bytes = free_mib << 20;
        space.page_bytes = 16 << 20;
        Some(space)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.0.flush()
    }
}

pub(in crate::tests) fn rows(table: &MemoryTable) -> u64 {
    table.view().scan(KeyRange { first: &[], end: &[0xff] }, usize::MAX).unwrap().len() as u64
}

/// What a member keeps free on a volume of this size.
const HEADROOM_MIB: u64 = 32;
