//! The conformance suite of `CidStore`.

use std::path::Path;

use blockraft_raft_blocks::StoreResult;
use blockraft_raft_blocks::suite::{self, StoreFactory};
use futures::executor::block_on;
use tempfile::TempDir;

use crate::access::AccessMode;
use crate::store::Flatfs;
use crate::tests::sample::open_without_syncfs;

/// It has no small store, because other programs change the free space of the volume.
struct Factory(TempDir, fn(&Path) -> Flatfs);

impl StoreFactory for Factory {
    type Store = Flatfs;

    async fn create(&mut self) -> StoreResult<Flatfs> {
        self.0 = tempfile::tempdir()?;
        Ok(self.1(self.0.path()))
    }

    async fn reopen(&mut self, store: Flatfs) -> StoreResult<Option<Flatfs>> {
        drop(store);
        Ok(Some(self.1(self.0.path())))
    }
}

#[test]
fn flatfs_conforms() {
    block_on(suite::run(Factory(tempfile::tempdir().unwrap(), |path| Flatfs::open(path).unwrap()))).unwrap();
}

#[test]
fn flatfs_conforms_without_syncfs() {
    let factory = Factory(tempfile::tempdir().unwrap(), |path| open_without_syncfs(path, AccessMode::ReadWrite));
    block_on(suite::run(factory)).unwrap();
}
