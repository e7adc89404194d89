//! A get doesn't wait while another call waits for the table.

use std::sync::{Arc, mpsc};
use std::thread;

use blockraft_raft::App;
use blockraft_table::table::{FlushError, WriteError};
use blockraft_table::{MemoryTable, Table, View, WriteBatch};
use futures::FutureExt;
use futures::executor::block_on;
use parking_lot::Mutex;

use crate::tests::group::TEST_TIMEOUT;
use crate::tests::store::{Cids, Store, cid, delete, put};

const CALLS: [fn(&Cids); 4] = [
    |blocks| assert_eq!(blocks.0.apply([put(2)].into_iter()).unwrap(), [true]),
    |blocks| assert_eq!(blocks.0.apply([delete(1)].into_iter()).unwrap(), [true]),
    list,
    |blocks| assert!(blocks.has(&cid(1))),
];

#[test]
fn a_get_overtakes_every_call_that_waits_for_the_table() {
    for call in CALLS {
        overtake(call, |blocks, _| assert!(block_on(blocks.get(&cid(0))).unwrap().is_some()));
    }
}

#[test]
fn a_get_of_a_damaged_copy_blocks_no_thread_and_is_reported_after_the_waiting_call() {
    for call in CALLS {
        let blocks = overtake(call, |blocks, store| {
            store.damage(&cid(0));
            assert!(blocks.get(&cid(0)).now_or_never().is_none_or(|result| result.is_err()));
        });
        assert_eq!(blocks.0.view().status().report.health.missing, Some(1));
    }
}

#[test]
fn a_scan_overtakes_another_that_waits_for_the_table() {
    overtake(list, |blocks, _| list(blocks));
}

fn list(blocks: &Cids) {
    assert_eq!(blocks.list(None).count(), 2);
}

/// Checks that `fast` ends while `slow` waits for the table of a member with the blocks 0 and 1.
fn overtake(slow: fn(&Cids), fast: fn(&Cids, &Store)) -> Cids {
    let table = PausingTable::default();
    let store = Store::default();
    let mut blocks = Cids::on_disk(store.clone(), table.clone()).unwrap();
    assert!(blocks.apply(put(0)) && blocks.apply(put(1)));
    blocks.database().unwrap().sync().unwrap();
    let (paused, is_paused) = mpsc::channel();
    let (resume, resumed) = mpsc::channel();
    let (ended, has_ended) = mpsc::channel();
    *table.pause.lock() = Some(Pause { paused, resumed });
    thread::scope(|scope| {
        scope.spawn(|| slow(&blocks));
        is_paused.recv_timeout(TEST_TIMEOUT).unwrap();
        scope.spawn(|| {
            fast(&blocks, &store);
            ended.send(())
        });
        let result = has_ended.recv_timeout(TEST_TIMEOUT);
        drop(resume);
        assert_eq!(result, Ok(()));
    });
    blocks
}

/// A table whose next read can be made to wait.
#[derive(Clone, Debug, Default)]
struct PausingTable {
    rows: MemoryTable,
    pause: Arc<Mutex<Option<Pause>>>,
}

#[derive(Debug)]
struct Pause {
    paused: mpsc::Sender<()>,
    resumed: mpsc::Receiver<()>,
}

impl Table for PausingTable {
    fn view(&self) -> Box<dyn View + '_> {
        let pause = self.pause.lock().take();
        if let Some(Pause { paused, resumed }) = pause {
            paused.send(()).unwrap();
            resumed.recv().unwrap_err();
        }
        self.rows.view()
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.rows.write(batch)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.rows.flush()
    }
}
