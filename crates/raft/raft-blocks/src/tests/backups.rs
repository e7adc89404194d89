//! Backups that are cut short, and backups without the blocks.

use std::fs;
use std::io::{self, Write};
use std::sync::Arc;

use blockraft_raft::{App, ErrorKind};

use crate::calls::BlockNode;
use crate::state::{BlocksWithState, StateLogic};
use crate::tests::group::{Group, assert_says, until};
use crate::tests::store::{Cids, Store, cid, data};
use crate::{AttachedBlock, StateNode, Transaction};

struct Keys;

impl StateLogic for Keys {
    type Command = String;
    type Reply = ();

    fn apply(transaction: &mut Transaction<'_>, key: String, _: Vec<AttachedBlock>) {
        transaction.insert(key, "value");
    }
}

type WithKeys = BlocksWithState<Keys, Store>;

/// Calls a function at each write.
struct Watched<F>(F);

impl<F: FnMut()> Write for Watched<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_whose_list_is_closed_behind_the_keys_fails() {
    let mut group = Group { tables: Some([].into()), ..Group::<Cids>::planned(1) }.started(1).await;
    group.compact().await;
    let replica = group[1].read(|blocks| Arc::clone(&blocks.0)).await.unwrap();
    let mut writes = 0;
    group[1].read(App::snapshot).await.unwrap().write_to(&mut Watched(|| writes += 1)).unwrap();
    // The last two writes are the length and the bytes of the block.
    let mut left = writes - 2;
    let mut out = Watched(|| {
        left -= 1;
        if left == 0 {
            replica.owner.inspect().list.rows.close();
        }
    });
    group[1].read(App::snapshot).await.unwrap().write_to(&mut out).unwrap_err();
    group.crash(1).await;
}

#[tokio::test(start_paused = true)]
async fn a_backup_without_blocks_restores_over_a_copy_of_the_store_and_reports_what_that_lacks() {
    for tables in [None, Some([].into())] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("backup");
        let mut group = Group::<WithKeys> { tables: tables.clone(), ..Group::planned(1) };
        let app = group.app(1);
        group.start_app(1, app).await.unwrap();
        group[1].execute("key".into()).await.unwrap();
        group.until_missing(1, 0).await;
        group[1].put_many((0..40).map(|number| (cid(number), data(number)))).await.unwrap();
        group[1].backup_without_blocks(&path).await.unwrap();
        assert!((0..40).all(|number| group.stores[&1].copy(&cid(number)) == Some((data(number), true))));

        let mut restored = Group::<WithKeys> { tables, seed: 100, ..Group::planned(1) };
        let copy = restored.store(1);
        copy.replace(group.store(1).blocks());
        copy.overwrite(&cid(0), None);
        copy.damage(&cid(1));
        let app = restored.app(1);
        restored.start_with(1, app, |builder| builder.bootstrap_from(&path)).await.unwrap();
        for _start in 0..2 {
            restored.until_missing(1, 2).await;
            let lost = |app: &WithKeys| app.blocks().0.view().report().health.lost;
            until(async || restored[1].read(lost).await.unwrap() == 2).await;
            assert!(restored[1].read(|app| app.state().get("key").is_some()).await.unwrap());
            assert_eq!(restored[1].get(&cid(39)).await.unwrap(), Some(data(39)));
            for number in 0..2 {
                assert_says(&restored[1].get(&cid(number)).await.unwrap_err(), "damaged or missing");
            }
            restored.crash(1).await;
            let app = restored.app(1);
            restored.start_app(1, app).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_backup_without_blocks_replaces_only_its_own_kind() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("backup");
    let group: Group = Group::of(1, 3).await;
    group.until_missing(1, 0).await;
    group[1].backup_without_blocks(&path).await.unwrap();
    group[1].backup_without_blocks(&path).await.unwrap();
    group[1].backup(&path).await.unwrap();
    let full = fs::read(&path).unwrap();
    assert_eq!(group[1].backup_without_blocks(&path).await.unwrap_err().kind(), ErrorKind::Invalid);
    assert_eq!(fs::read(&path).unwrap(), full);
}

#[tokio::test(start_paused = true)]
async fn a_volatile_or_incomplete_store_gets_no_backup_without_blocks() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("backup");
    let mut group = Group::planned(2);
    group.start(1).await;
    let volatile = Cids::volatile(group.store(2));
    group.start_app(2, volatile).await.unwrap();
    group.put(1, 0..3).await;
    assert_eq!(group[2].backup_without_blocks(&path).await.unwrap_err().kind(), ErrorKind::Invalid);

    group.until_holds(1, 0..3).await;
    group.traffic.lock().loses_transfers = true;
    group.store(1).damage(&cid(1));
    group.get(1, 1).await.unwrap_err();
    assert_says(&group[1].backup_without_blocks(&path).await.unwrap_err(), "still checking or fetching");
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
}

#[cfg(mutations)]
#[test]
fn each_mutation_of_a_backup_without_blocks_is_caught() {
    for (mutation, test) in [
        ("ListReplacesFullBackup", a_backup_without_blocks_replaces_only_its_own_kind as fn()),
        ("ListOfIncompleteStoreBackedUp", a_volatile_or_incomplete_store_gets_no_backup_without_blocks),
        (
            "ListBackedUpBeforeFlush",
            a_backup_without_blocks_restores_over_a_copy_of_the_store_and_reports_what_that_lacks,
        ),
    ] {
        crate::mutations::choose(Some(mutation));
        blockraft_raft::mutations::choose(Some(mutation));
        let caught = std::panic::catch_unwind(test);
        crate::mutations::choose(None);
        blockraft_raft::mutations::choose(None);
        assert!(caught.is_err(), "nothing catches {mutation}");
    }
}
