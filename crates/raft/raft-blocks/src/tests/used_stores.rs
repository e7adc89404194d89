//! A new Raft directory beside a store that isn't new.

use std::io;

use blockraft_raft::{Builder, Error, ErrorKind};
use tempfile::TempDir;

use crate::calls::BlockNode;
use crate::tests::cids::with;
use crate::tests::group::{Group, assert_says, pass, soon};
use crate::tests::store::{Cids, Store, cid, data, put};

/// A running group with labelled stores, which have the blocks 0 to 2.
async fn labelled(size: u64) -> Group {
    let mut group = Group::planned(size);
    for id in 1..=size {
        group.store(id).0.lock().keeps_label = true;
    }
    group.started(3).await
}

fn label(store: &Store) -> String {
    store.0.lock().owner.clone().unwrap()
}

fn copy_of(store: &Store) -> Store {
    let copy = store.blank();
    copy.replace(store.blocks());
    copy.0.lock().owner = Some(label(store));
    copy
}

async fn start(group: &mut Group, id: u64, options: impl FnOnce(Builder<Cids>) -> Builder<Cids>) -> Result<(), Error> {
    let blocks = group.app(id);
    group.start_with(id, blocks, options).await
}

async fn reclaim(group: &Group, id: u64) -> io::Result<()> {
    let files = group.stores[&id].blocks().into_keys();
    group[id].read(|blocks| blocks.delete_untracked(files)).await.unwrap()
}

async fn give_up(group: &Group, id: u64) {
    group[id].read(Cids::give_up_untracked).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
pub(super) async fn empty_directories_bootstrap_no_group_beside_labelled_stores() {
    let mut group = labelled(3).await;
    let labels = Vec::from_iter(group.stores.values().map(label));
    for id in 1..=3 {
        group.shut_down(id).await;
    }
    let unmounted = core::mem::take(&mut group.storages);
    for id in 1..=3 {
        start(&mut group, id, Builder::bootstrap).await.unwrap();
    }
    pass(20_000).await;
    let mut reasons = Vec::new();
    for id in 1..=3 {
        reasons.push(group[id].read(|_| ()).await.unwrap_err().to_string());
        group.shut_down(id).await;
    }
    assert_says(&reasons.concat(), "its block store belongs to an existing group, but its Raft directory is empty");
    assert_eq!(Vec::from_iter(group.stores.values().map(label)), labels);

    group.storages = unmounted;
    let group = group.started(0).await;
    assert_eq!(group.get(1, 0).await.unwrap(), Some(data(0)));
}

#[tokio::test(start_paused = true)]
async fn a_damaged_label_and_a_volatile_member_allow_no_bootstrap_either() {
    let mut group = Group::planned(1);
    let store = group.store(1);
    store.0.lock().owner = Some("damaged label".to_owned());
    for blocks in [Cids::durable(store.clone()), Cids::volatile(store.clone())] {
        let refusal = group.start_with(1, blocks, Builder::bootstrap).await.unwrap_err();
        assert_eq!(refusal.kind(), ErrorKind::Invalid);
        assert_says(&refusal, "`take_over_store`");
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_new_member_takes_a_copy_of_its_own_groups_store_but_no_other() {
    let mut group = labelled(1).await;
    let seed = copy_of(&group.store(1));
    group.stores.insert(2, seed.clone());
    group.listed.push(2);
    start(&mut group, 2, |builder| builder.bootstrap_if(false)).await.unwrap();
    group.add(1, 2).await.unwrap();
    assert_says(&label(&seed), "member 2");

    let foreign = copy_of(&seed);
    let foreign_label = "blockraft group 00 member 1 claim 1";
    foreign.0.lock().owner = Some(foreign_label.to_owned());
    group.stores.insert(3, foreign.clone());
    group.start_new(3).await;
    let refusal = tokio::select! {
        biased;
        refusal = soon(group[3].stopped()) => refusal,
        added = group.add(1, 3) => panic!("{added:?}"),
    };
    assert_says(&refusal, "can't join its group: its block store belongs to another group");
    assert_eq!(label(&foreign), foreign_label);
    start(&mut group, 3, Builder::take_over_store).await.unwrap();
    group.add(1, 3).await.unwrap();
    assert_says(&label(&foreign), "member 3 claim 1 taken over");
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_forgotten_take_over_option_takes_no_store_again() {
    let mut group = labelled(1).await;
    group.shut_down(1).await;
    group.storages.clear();
    for _ in 0..2 {
        start(&mut group, 1, Builder::take_over_store).await.unwrap();
        group.put(1, [3]).await;
        group.shut_down(1).await;
    }
    let unmounted = core::mem::take(&mut group.storages);
    assert_says(&start(&mut group, 1, Builder::take_over_store).await.unwrap_err(), "used on it already");

    group.storages = unmounted;
    group.start(1).await;
    assert_eq!(group.get(1, 3).await.unwrap(), Some(data(3)));
    group.shut_down(1).await;
    group.storages.clear();
    start(&mut group, 1, Builder::take_over_store).await.unwrap();
    group.catch_up().await;
}

#[tokio::test(start_paused = true)]
async fn a_restore_over_a_newer_store_needs_the_option_and_keeps_the_newer_blocks() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("backup");
    let mut group = labelled(1).await;
    group[1].backup(&path).await.unwrap();
    group.put(1, [3]).await;
    group.shut_down(1).await;
    group.storages.clear();
    assert_says(&start(&mut group, 1, |builder| builder.bootstrap_from(&path)).await.unwrap_err(), "`take_over_store`");
    start(&mut group, 1, |builder| builder.bootstrap_from(&path).take_over_store()).await.unwrap();
    assert_says(&reclaim(&group, 1).await.unwrap_err(), "`give_up_untracked`");
    assert_eq!(soon(group[1].adopt((0..4).map(cid).map(Ok))).await.unwrap().added, 1);
    group.until_holds(1, 0..4).await;
}

#[tokio::test(start_paused = true)]
pub(super) async fn files_from_before_the_first_start_stay_until_they_are_given_up() {
    for mut group in Group::of_both_kinds(1) {
        group.store(1).replace(with(0..3).1.blocks());
        let mut group = group.started(0).await;
        assert_says(&reclaim(&group, 1).await.unwrap_err(), "never listed");
        soon(group[1].adopt([Ok(cid(0))])).await.unwrap();
        group.crash(1).await;
        group.start(1).await;
        assert_says(&reclaim(&group, 1).await.unwrap_err(), "never listed");
        group.store(1).assert_holds(0..3);

        give_up(&group, 1).await;
        group.crash(1).await;
        group.start(1).await;
        reclaim(&group, 1).await.unwrap();
        group.store(1).assert_holds([0]);
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn the_files_of_a_replaced_store_stay_until_they_are_given_up() {
    for mut group in [labelled(3).await, Group::of(3, 3).await] {
        group.compact().await;
        reclaim(&group, 3).await.unwrap();
        group.crash(3).await;
        let other = group.store(3).blank();
        other.replace(with([7]).1.blocks());
        group.stores.insert(3, other);
        group.start(3).await;
        assert_says(&reclaim(&group, 3).await.unwrap_err(), "never listed");
        group.until_holds(3, [0, 1, 2, 7]).await;
        assert_says(&reclaim(&group, 3).await.unwrap_err(), "never listed");
        give_up(&group, 3).await;
        reclaim(&group, 3).await.unwrap();
        group.store(3).assert_holds(0..3);
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_store_that_is_mounted_after_the_first_start_keeps_its_files() {
    let mut group = Group::of(1, 0).await;
    group.shut_down(1).await;
    group.store(1).replace(with([7]).1.blocks());
    group.start(1).await;
    assert_says(&reclaim(&group, 1).await.unwrap_err(), "never listed");
    group.store(1).assert_holds([7]);
}

#[tokio::test(start_paused = true)]
pub(super) async fn an_uncommitted_put_in_a_replaced_log_erases_no_file_until_it_is_given_up() {
    for mut group in Group::of_both_kinds(1) {
        group.store(1).replace(with([7]).1.blocks());
        let mut group = group.started(1).await;
        let salvage = |blocks: &Cids| blocks.0.salvage(&put(7)).and_then(|()| blocks.0.finish_salvage());
        group[1].read(salvage).await.unwrap().unwrap();
        pass(5_000).await;
        group.store(1).assert_holds([0, 7]);

        give_up(&group, 1).await;
        group[1].read(salvage).await.unwrap().unwrap();
        group.until_holds(1, [0]).await;
    }
}

#[tokio::test]
async fn a_single_node_bootstraps_beside_unlabelled_blocks_only_on_request() {
    bootstrap_beside_unlabelled_blocks().await;
}

/// A member on disk asks its store on another thread, which must have the mutation.
#[cfg(mutations)]
#[test]
fn an_implicit_bootstrap_beside_blocks_is_caught() {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().on_thread_start(|| crate::mutations::choose(Some("ImplicitBootstrapBesideBlocks")));
    let runtime = builder.build().unwrap();
    let run = std::panic::AssertUnwindSafe(|| runtime.block_on(bootstrap_beside_unlabelled_blocks()));
    assert!(std::panic::catch_unwind(run).is_err());
}

async fn bootstrap_beside_unlabelled_blocks() {
    let mut group = Group { directory: Some(TempDir::new().unwrap()), ..Group::planned(1) };
    group.store(1).replace(with(0..3).1.blocks());
    assert_says(&start(&mut group, 1, |builder| builder).await.unwrap_err(), "its block store isn't empty");
    start(&mut group, 1, Builder::bootstrap).await.unwrap();
    group.shut_down(1).await;
}

#[cfg(mutations)]
#[test]
fn trust_in_a_late_store_is_caught() {
    crate::mutations::choose(Some("LateStoreIsGarbage"));
    assert!(std::panic::catch_unwind(a_store_that_is_mounted_after_the_first_start_keeps_its_files).is_err());
}
