//! SlateDB keeps a database in the blobs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join, join_all};
use futures::{StreamExt, TryStreamExt};
use object_store::ObjectStore;
use slatedb::bytes::Bytes;
use slatedb::{Db, Settings};
use tokio::sync::watch;

use crate::group::{Group, TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn slatedb_reads_back_what_it_wrote_while_the_leader_was_killed() {
    tokio::time::timeout(TIMEOUT, write_and_read_back()).await.expect("the test ends");
}

async fn write_and_read_back() {
    let group = Group::create().await;
    let leader = group.leader().await;
    let [writer, reader] = [1, 2].map(|offset| &group.stores[(leader + offset) % 3]);
    let expected = BTreeMap::from_iter((0..WRITERS * ROWS_PER_WRITER).map(row));

    let database = open(writer).await.unwrap();
    let durable_rows = watch::Sender::new(0);
    let write = async |writer: usize| {
        for (key, value) in expected.iter().skip(writer).step_by(WRITERS) {
            database.put(key, value).await.unwrap().await_durable().await.unwrap();
            durable_rows.send_modify(|rows| *rows += 1);
        }
    };
    let kill = async {
        let rows = *durable_rows.subscribe().wait_for(|rows| *rows >= expected.len() / 4).await.unwrap();
        assert!(rows < expected.len() / 2 && group.leader().await == leader, "the leader must fail amid the writes");
        group.kill(leader).await;
    };
    join(join_all((0..WRITERS).map(write)), kill).await;
    database.close().await.unwrap();
    assert!(read_all(reader).await.unwrap() == expected);

    // The negative control: the rows came from the blobs.
    let tables = reader.list(Some(&"database/compacted".into())).map_ok(|table| table.location);
    let deleted: Vec<_> = reader.delete_stream(tables.boxed()).try_collect().await.unwrap();
    assert!(deleted.len() > 1, "{deleted:?}");
    assert!(!read_all(reader).await.is_ok_and(|rows| rows == expected));
    group.stop().await;
}

/// Small tables, so that SlateDB also writes tables and manifests during the failover.
async fn open(store: &Arc<dyn ObjectStore>) -> Result<Db, slatedb::Error> {
    let settings = Settings {
        flush_interval: Some(Duration::from_millis(5)),
        l0_sst_size_bytes: 128 << 10,
        ..Settings::default()
    };
    Db::builder("database", Arc::clone(store)).with_settings(settings).build().await
}

async fn read_all(store: &Arc<dyn ObjectStore>) -> Result<BTreeMap<Bytes, Bytes>, slatedb::Error> {
    let database = open(store).await?;
    let mut rows = BTreeMap::new();
    let mut scan = database.scan(..).await?;
    while let Some(row) = scan.next().await? {
        rows.insert(row.key, row.value);
    }
    database.close().await?;
    Ok(rows)
}

fn row(number: usize) -> (Bytes, Bytes) {
    (format!("key {number}").into(), format!("value {number} ").repeat(number % 200).into())
}

const WRITERS: usize = 20;
const ROWS_PER_WRITER: usize = 100;
