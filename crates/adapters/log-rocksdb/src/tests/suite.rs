//! The conformance suite of the log traits.

use std::cell::RefCell;

use blockraft_log::LogStore;
use blockraft_log::suite::{self, Directory, TailLossSupport};

use super::test_writer;
use crate::store::RocksLog;

struct TestDirectory {
    log: tempfile::TempDir,
    remembered: RefCell<Option<tempfile::TempDir>>,
}

impl Directory for TestDirectory {
    fn open(&self) -> Box<dyn LogStore> {
        Box::new(test_writer::open_although(self.log.path()).expect("it was formatted and closed well"))
    }

    fn remember(&self) {
        self.remembered.replace(Some(test_writer::copy(self.log.path())));
    }

    fn lose_tail(&self) -> TailLossSupport {
        let remembered = self.remembered.take().expect("the suite remembers first");
        test_writer::roll_back(self.log.path(), remembered.path());
        TailLossSupport::Done
    }
}

#[test]
fn the_rocksdb_log_keeps_every_claim_of_the_trait() {
    let verdict = suite::run(&|| {
        let dir = tempfile::tempdir().expect("a temporary directory");
        RocksLog::format(dir.path()).expect("it is empty");
        Box::new(TestDirectory { log: dir, remembered: RefCell::default() })
    });
    assert_eq!(verdict, Ok(()));
}
