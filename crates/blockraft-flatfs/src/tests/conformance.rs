//! The conformance suite of `CidStore`.

use blockraft_raft_blocks::StoreResult;
use blockraft_raft_blocks::suite::{self, StoreFactory};
use futures::executor::block_on;
use tempfile::TempDir;

use crate::store::Flatfs;

/// It has no small store, because other programs change the free space of the volume.
struct Factory(TempDir);

impl StoreFactory for Factory {
    type Store = Flatfs;

    async fn create(&mut self) -> StoreResult<Flatfs> {
        self.0 = tempfile::tempdir()?;
        Ok(Flatfs::open(self.0.path())?)
    }

    async fn reopen(&mut self, store: Flatfs) -> StoreResult<Option<Flatfs>> {
        drop(store);
        Ok(Some(Flatfs::open(self.0.path())?))
    }
}

#[test]
fn flatfs_conforms() {
    block_on(suite::run(Factory(tempfile::tempdir().unwrap()))).unwrap();
}
