//! Servers with another log, table and block store.

use std::io;

use blockraft_blocks::{Block, HashCode};
use blockraft_blocks_segment::{Options, SegmentStore};
use blockraft_catalog::MemoryTable;
use blockraft_log::MemoryDisk;
use blockraft_node::Consistency;

use crate::{ErrorKind, Server};

#[tokio::test]
async fn custom_stores_keep_the_data_and_no_empty_store_takes_their_place() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let disk = MemoryDisk::new();
    let table = MemoryTable::new();
    let start = |disk: MemoryDisk, table: MemoryTable, is_new| {
        let builder = Server::builder(dir.path()).create_if_missing();
        let builder = builder.log(async move |_| Ok(disk.open())).table(async move |_| Ok(table));
        let builder = builder.block_store(async move |context| {
            assert_eq!(context.is_new(), is_new);
            Ok(SegmentStore::open(context.path(), Options { reserve_bytes: 0, ..Options::default() })?)
        });
        builder.start()
    };
    let block = Block::hash(HashCode::Sha2_256, vec![1; 100_000]);
    let server = start(disk.clone(), table.clone(), true).await.expect("created");
    server.node().put(block.clone()).await.expect("put");
    server.shutdown().await.expect("stopped");

    let defaults = Server::builder(dir.path()).start().await.expect_err("refused");
    assert_eq!(defaults.kind(), ErrorKind::Configuration, "{defaults:#}");
    let emptied = start(MemoryDisk::new(), MemoryTable::new(), false).await.expect_err("refused");
    assert_eq!(emptied.kind(), ErrorKind::LogDamaged, "{emptied:#}");

    let server = start(disk, table, false).await.expect("opened");
    assert_eq!(
        server.node().get(*block.multihash(), Consistency::Linearizable).await.expect("read").value,
        Some(block)
    );
    server.shutdown().await.expect("stopped");
}

#[tokio::test]
async fn a_directory_that_ran_on_the_default_stores_keeps_them() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let builder = || Server::builder(dir.path()).create_if_missing();
    builder().start().await.expect("created").shutdown().await.expect("stopped");
    let refused = builder().log(async |_| Ok(MemoryDisk::new().open())).start().await.expect_err("refused");
    assert_eq!(refused.kind(), ErrorKind::Configuration, "{refused:#}");
    builder().start().await.expect("unchanged").shutdown().await.expect("stopped");
}

#[tokio::test]
async fn the_error_of_a_custom_store_keeps_its_type() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let failing = async |_| Err::<MemoryTable, _>(io::Error::from(io::ErrorKind::StorageFull).into());
    let refused = Server::builder(dir.path()).create_if_missing().table(failing).start().await.expect_err("refused");
    assert_eq!(
        (refused.kind(), refused.find_cause().map(io::Error::kind)),
        (ErrorKind::Storage, Some(io::ErrorKind::StorageFull))
    );
}

#[tokio::test]
async fn the_cache_setting_reaches_both_default_stores_and_is_refused_without_them() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let builder = |mib: i32| Server::builder(dir.path()).create_if_missing().set("database_cache_bytes", mib << 20);
    let custom = builder(100).table(async |_| Ok(MemoryTable::new()));
    let custom = custom.block_store(async |context| Ok(SegmentStore::open(context.path(), Options::default())?));
    for refused in [builder(15), custom] {
        assert_eq!(refused.start().await.expect_err("refused").kind(), ErrorKind::Configuration);
    }
    builder(100).start().await.expect("created").shutdown().await.expect("stopped");
    for database in ["catalog", "blocks/index"] {
        let log = std::fs::read_to_string(dir.path().join("node-1").join(database).join("LOG")).expect("RocksDB's log");
        assert!(log.contains(&format!("capacity : {}", 50 << 20)), "{database}");
    }
}
