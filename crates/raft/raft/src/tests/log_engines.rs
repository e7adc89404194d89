//! Members that change their log engine, on real files and in real time.

use std::path::Path;

use blockraft_driver::RaftConfig;
use blockraft_log::{Cause, LogStore};
use blockraft_log_file::FileLog;
use blockraft_log_redb::RedbLog;

use crate::tests::group::{Group, TEST_TIMEOUT};

#[tokio::test]
async fn members_migrate_from_redb_in_turn_without_installing_a_snapshot() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    // With a database, a restart restores nothing, so each restore is a snapshot from another member.
    let mut group = Group::planned(3).with_databases();
    // With the default limits, no log is compacted while a member is down.
    group.config = RaftConfig::default().with_request_timeout(TEST_TIMEOUT);
    for id in 1..=3 {
        start(&mut group, root, id, RedbLog::opener()).await;
    }
    group.write(1, 5).await;
    group.check().await;
    for id in 1..=3 {
        group[id].snapshot().await.unwrap();
    }
    group.write(1, 2).await;

    for id in 1..=3 {
        group.shut_down(id).await;
        group.write(id % 3 + 1, 2).await;
        start(&mut group, root, id, FileLog::migrating_from(RedbLog::opener())).await;
        group.write(id, 1).await;
        group.check().await;
    }

    for id in 1..=3 {
        group.shut_down(id).await;
    }
    // The plain opener refuses a redb log.
    for id in 1..=3 {
        start(&mut group, root, id, FileLog::opener()).await;
    }
    group.write(1, 1).await;
    group.check().await;
    for id in 1..=3 {
        group.shut_down(id).await;
        assert_eq!(group.host(id).lock().restores, 0, "member {id}");
    }
}

async fn start<L: LogStore>(
    group: &mut Group,
    root: &Path,
    id: u64,
    open_log: impl FnOnce(&Path) -> Result<L, Cause> + Send + 'static,
) {
    let node = group.builder(id).on_disk(root.join(id.to_string()), open_log).start().await.unwrap();
    group.nodes.insert(id, node);
}
