//! Reader threads that start on demand.

use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::VouchedStore;
use blockraft_table::table::{FlushError, ReadError, WriteError};
use blockraft_table::{Table, View, WriteBatch};
use futures::executor::block_on;
use futures::future::join_all;
use parking_lot::{Condvar, Mutex};

use super::{block, small};
use crate::read_threads::READ_THREADS_MIN;
use crate::{MemoryDisk, MemoryTable, SegmentStore};

#[test]
fn reads_that_wait_for_the_disk_run_in_parallel() {
    let table = Arc::new(RendezvousTable::default());
    let store = SegmentStore::open_on(Arc::new(MemoryDisk::new(1)), table.clone(), small()).unwrap();
    *table.awaited.lock() = READ_THREADS_MIN;
    let reads = (0..READ_THREADS_MIN as u64).map(|n| store.is_intact(*block(n).multihash()));
    for read in block_on(join_all(reads)) {
        assert!(!read.unwrap());
    }
}

/// A table whose lookups wait until `awaited` of them have begun.
#[derive(Debug, Default)]
struct RendezvousTable {
    table: MemoryTable,
    awaited: Mutex<usize>,
    arrived: Condvar,
}

impl Table for RendezvousTable {
    fn view(&self) -> Box<dyn View + '_> {
        self.table.view()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        let mut awaited = self.awaited.lock();
        *awaited = awaited.saturating_sub(1);
        self.arrived.notify_all();
        assert!(!self.arrived.wait_while_for(&mut awaited, |awaited| *awaited > 0, WATCHDOG).timed_out());
        self.table.get(key)
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.table.write(batch)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.table.flush()
    }
}

const WATCHDOG: Duration = Duration::from_secs(60);
