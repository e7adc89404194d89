//! A get doesn't wait while another call waits for the table.

use std::sync::{Arc, mpsc};
use std::thread;

use blockraft_raft::App;
use blockraft_table::table::{FlushError, WriteError};
use blockraft_table::{MemoryTable, Table, View, WriteBatch};
use futures::executor::block_on;
use parking_lot::Mutex;

use crate::tests::group::TEST_TIMEOUT;
use crate::tests::store::{Cids, Store, cid, delete, put};

#[test]
fn a_get_overtakes_every_call_that_waits_for_the_table() {
    let calls: [fn(&Cids); 4] = [
        |blocks| assert_eq!(blocks.0.apply([put(2)].into_iter()).unwrap(), [true]),
        |blocks| assert_eq!(blocks.0.apply([delete(1)].into_iter()).unwrap(), [true]),
        |blocks| assert_eq!(blocks.list(None).count(), 2),
        |blocks| assert!(blocks.has(&cid(1))),
    ];
    for call in calls {
        let table = PausingTable::default();
        let mut blocks = Cids::on_disk(Store::default(), table.clone()).unwrap();
        assert!(blocks.apply(put(0)) && blocks.apply(put(1)));
        blocks.database().unwrap().sync().unwrap();
        let (paused, is_paused) = mpsc::channel();
        let (resume, resumed) = mpsc::channel();
        let (found, is_found) = mpsc::channel();
        *table.pause.lock() = Some(Pause { paused, resumed });
        thread::scope(|scope| {
            scope.spawn(|| call(&blocks));
            is_paused.recv_timeout(TEST_TIMEOUT).unwrap();
            scope.spawn(|| found.send(block_on(blocks.get(&cid(0))).unwrap().is_some()));
            let result = is_found.recv_timeout(TEST_TIMEOUT);
            drop(resume);
            assert_eq!(result, Ok(true));
        });
    }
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
