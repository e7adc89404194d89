//! An application's own state beside its blocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_blocks::MemoryStore;
use blockraft_raft::{App, Deduplicated, ErrorKind, Request, SnapshotPurpose};
use blockraft_table::MemoryTable;
use blockraft_testkit::Simulation;
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::{RngExt, SeedableRng};
use bytes::Bytes;
use cid::Cid;
use serde::{Deserialize, Serialize};

use crate::tests::cids::encode;
use crate::tests::group::{Group, assert_says, soon, until};
use crate::tests::lists::CountingTable;
use crate::tests::state::{bytes, restore};
use crate::tests::store::{Cids, RAW, Store, WriteOutcome, cid, cid_with, data, put};
use crate::tracker::event::Event;
use crate::{
    AttachedBlock, BlockNode, BlocksWithState, ByMultihash, CidBlocks, StateCommand, StateLogic, StateNode,
    Transaction, cid_of,
};

/// Names, each with a block of its own or with none.
struct Names;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Command {
    /// Uses the attached block.
    Link(String),
    Unlink(String),
    Set(Vec<u8>, Option<Vec<u8>>),
}

impl StateLogic for Names {
    type Command = Command;
    /// Whether the name was in use.
    type Reply = bool;

    fn apply(transaction: &mut Transaction<'_>, command: Command, blocks: Vec<AttachedBlock>) -> bool {
        match command {
            Command::Link(name) => {
                let is_used = transaction.get(&name).is_some();
                for block in blocks.into_iter().filter(|_| !is_used) {
                    transaction.insert(&name, block.cid().to_bytes());
                    transaction.put_block(block);
                }
                is_used
            }
            Command::Unlink(name) => {
                let Some(cid) = transaction.get(&name) else { return false };
                transaction.remove(name);
                transaction.delete_block(&Cid::try_from(cid).unwrap())
            }
            Command::Set(key, value) => {
                let is_used = transaction.get(&key).is_some();
                match value {
                    Some(value) => transaction.insert(key, value),
                    None => transaction.remove(key),
                }
                is_used
            }
        }
    }
}

type Named = BlocksWithState<Names, Store>;

fn link(number: u32) -> StateCommand<Command, Store> {
    StateCommand::with_blocks(Command::Link(number.to_string()), [(cid(number), data(number))]).unwrap()
}

fn entries(app: &Named) -> BTreeMap<Vec<u8>, Vec<u8>> {
    app.state().scan("").collect()
}

async fn start(group: &mut Group<Named>, id: u64) {
    let app = group.app(id);
    group.start_app(id, app).await.unwrap();
}

async fn groups(size: u64) -> [Group<Named>; 2] {
    let mut groups = [None, Some(BTreeMap::new())].map(|tables| Group { tables, ..Group::planned(size) });
    for group in &mut groups {
        for id in 1..=size {
            start(group, id).await;
        }
    }
    groups
}

async fn compact<A: App>(group: &Group<A>) {
    for node in group.nodes.values() {
        node.read(|_| ()).await.unwrap();
        node.snapshot().await.unwrap();
        until(async || node.stats().log_size == 0).await;
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn names_and_blocks_survive_restarts_and_reach_a_member_that_was_down() {
    for mut group in groups(3).await {
        group[1].append_entries((0..20).map(link)).await.unwrap();
        compact(&group).await;
        group.shut_down(3).await;
        assert!(group[1].execute(Command::Unlink("7".into())).await.unwrap());
        assert!(group[2].execute_with(Command::Link("8".into()), [(cid(99), data(99))]).await.unwrap());
        assert!(!group[2].execute_with(Command::Link("20".into()), [(cid(20), data(20))]).await.unwrap());
        compact(&group).await;
        group[1].append_entry(link(21)).await.unwrap();
        for id in [1, 2] {
            group.crash(id).await;
            group.store(id).cut_power(|| WriteOutcome::Lost);
        }
        for id in 1..=3 {
            start(&mut group, id).await;
        }
        let numbers = || (0..22).filter(|number| *number != 7);
        let expected = BTreeMap::from_iter(numbers().map(|number| (number.to_string().into(), cid(number).to_bytes())));
        for id in 1..=3 {
            assert_eq!(group[id].read(entries).await.unwrap(), expected);
            until(async || group.stores[&id].blocks().len() == 21 && group.stores[&id].copy(&cid(7)).is_none()).await;
            group.stores[&id].assert_holds(numbers());
        }
        assert!(group[1].compare_replicas().await.unwrap().all_equal());
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_member_keeps_the_attached_blocks_of_the_log_that_a_list_replaces() {
    for mut group in groups(3).await {
        compact(&group).await;
        group[1].append_entry(link(0)).await.unwrap();
        group[3].read(|_| ()).await.unwrap();
        group.crash(3).await;
        group.store(3).cut_power(|| WriteOutcome::Lost);
        group[1].append_entry(link(1)).await.unwrap();
        compact(&group).await;
        [1, 2].into_iter().for_each(|id| group.store(id).damage(&cid(0)));
        start(&mut group, 3).await;
        assert_eq!(soon(group[3].get(&cid(0))).await.unwrap(), Some(data(0)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_missed_40_small_blocks_of_100_mib_receives_under_1_mib() {
    let [_, mut group] = groups(3).await;
    let large = Bytes::from(Vec::from_iter((0..(1 << 20) + 100).map(|index: u32| (index % 251) as u8)));
    for number in 0..100 {
        let bytes = large.slice(number..number + (1 << 20));
        group[1].execute_with(Command::Link(format!("large {number}")), [(cid_of(RAW, &bytes), bytes)]).await.unwrap();
    }
    compact(&group).await;
    group.shut_down(3).await;
    group[1].append_entries((0..40).map(link)).await.unwrap();
    compact(&group).await;
    group.traffic.lock().frames = Some(Vec::new());
    start(&mut group, 3).await;
    soon(group[3].wait_for(|app| app.blocks().missing_blocks().filter(|missing| *missing == 0))).await.unwrap();
    assert_eq!(group.stores[&3].blocks().len(), 140);
    let traffic = group.traffic.lock();
    let bytes: usize = traffic.transfers.iter().chain(traffic.frames.iter().flatten()).map(Bytes::len).sum();
    assert!((140 * 36..1 << 20).contains(&bytes), "{bytes}");
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_group_of_plain_blocks_gains_a_state_one_member_at_a_time() {
    let mut plain = Group { tables: Some(BTreeMap::new()), ..Group::planned(3) }.started(3).await;
    let mut upgraded = Group::<Named> {
        network: plain.network.clone(),
        storages: plain.storages.clone(),
        tables: plain.tables.clone(),
        stores: plain.stores.clone(),
        seed: 100,
        ..Group::planned(3)
    };
    for id in 1..=3 {
        plain.crash(id).await;
        start(&mut upgraded, id).await;
        upgraded[id].put_many([(cid(2 + id as u32), data(2 + id as u32))]).await.unwrap();
        if id < 3 {
            assert_eq!(upgraded[id].append_entry(link(9)).await.unwrap_err().kind(), ErrorKind::Unsupported);
            assert_eq!(plain.get(3, 2 + id as u32).await.unwrap(), Some(data(2 + id as u32)));
        }
    }
    until(async || upgraded[1].append_entry(link(9)).await.is_ok()).await;
    assert_eq!(upgraded[3].read(|app| (app.blocks().count(), entries(app).len())).await.unwrap(), (7, 1));
    assert_eq!(
        bytes(blockraft_raft::Snapshot::of_items([StateCommand::<Command, _>::from(put(1))])).split_off(4),
        encode(put(1))
    );
}

#[tokio::test(start_paused = true)]
pub(super) async fn an_edit_of_the_command_type_is_refused() {
    struct Edited;

    #[derive(Serialize, Deserialize)]
    enum Swapped {
        Unlink(String),
        Link(String),
    }

    impl StateLogic for Edited {
        type Command = Swapped;
        type Reply = ();

        fn apply(_: &mut Transaction<'_>, _: Swapped, _: Vec<AttachedBlock>) {}
    }

    let [mut group, _] = groups(1).await;
    group[1].append_entry(link(0)).await.unwrap();
    group.shut_down(1).await;
    let mut edited = Group { storages: group.storages.clone(), ..Group::planned(1) };
    let refusal = edited.start_app(1, Cids::durable(group.store(1)).with_state::<Edited>()).await.unwrap_err();
    assert_says(&refusal, "the variant `Link` has moved");
}

#[tokio::test(start_paused = true)]
pub(super) async fn request_ids_backups_and_full_stores_work_with_a_state() {
    let mut group = Group::planned(1);
    let app = Deduplicated::new(Cids::on_disk(group.store(1), MemoryTable::new()).unwrap().with_state::<Names>());
    group.start_app(1, app).await.unwrap();
    let reply = async |group: &Group<Deduplicated<Named>>| {
        group[1].append_entry(Request::new("first", link(0))).await.unwrap().unwrap().into_reply()
    };
    assert_eq!([reply(&group).await, reply(&group).await], [Some(false); 2]);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("backup");
    group[1].backup(&path).await.unwrap();

    let mut restored = Group { seed: 100, ..Group::planned(1) };
    let app = Deduplicated::new(Cids::on_disk(restored.store(1), MemoryTable::new()).unwrap().with_state::<Names>());
    restored.start_with(1, app, |builder| builder.bootstrap_from(&path)).await.unwrap();
    assert_eq!(reply(&restored).await, Some(false));
    assert_eq!(restored[1].get(&cid(0)).await.unwrap(), Some(data(0)));

    restored.store(1).set_capacity(Some(1));
    restored[1].append_entry(link(1).into()).await.unwrap().unwrap();
    until(async || restored[1].read(|app| app.blocks().0.view().report().health.is_full).await.unwrap()).await;
    assert_eq!(restored[1].append_entry(link(2).into()).await.unwrap_err().kind(), ErrorKind::StorageFull);
    restored[1].append_entry(StateCommand::new(Command::Unlink("0".into())).into()).await.unwrap().unwrap();
    until(async || restored.stores[&1].copy(&cid(1)).is_some()).await;
}

#[tokio::test(start_paused = true)]
async fn a_block_store_by_multihash_takes_all_built_in_cids() {
    let mut group = Group::planned(1);
    let store = ByMultihash::new(Arc::new(MemoryStore::new()));
    group.start_app(1, CidBlocks::durable(store).with_state::<Names>()).await.unwrap();
    let inline = (cid_with(RAW, b"\x00\x02hi"), Bytes::from("hi"));
    for (name, (cid, bytes)) in [("inline", inline), ("hashed", (cid(1), data(1)))] {
        group[1].execute_with(Command::Link(name.into()), [(cid, bytes.clone())]).await.unwrap();
        group[1].snapshot().await.unwrap();
        assert_eq!(group[1].get(&cid).await.unwrap(), Some(bytes));
        assert!(group[1].execute(Command::Unlink(name.into())).await.unwrap());
    }
}

/// A `BTreeMap` is the oracle for changes, scans, frozen snapshots, restores and reopened tables.
#[test]
pub(super) fn the_entries_behave_like_a_sorted_map() {
    for seed in 0..20 {
        let mut rng = StdRng::seed_from_u64(seed);
        let table = (seed % 4 != 0).then(MemoryTable::new);
        let open = || {
            let blocks = table
                .clone()
                .map_or_else(|| Ok(Cids::durable(Store::default())), |it| Cids::on_disk(Store::default(), it));
            let app = blocks.unwrap().with_state::<Names>();
            app.blocks().0.owner.inspect().list.rows.layer_rows_max = 8;
            app.blocks().0.owner.tell(Event::TaskStarted);
            app
        };
        let mut app = open();
        let mut model = BTreeMap::new();
        let mut frozen = Vec::new();
        for _ in 0..600 {
            let key = Vec::from_iter((0..rng.random_range(0..4)).map(|_| [0, 1, 0xff][rng.random_range(0..3)]));
            match rng.random_range(0..40) {
                0 => frozen.push((app.blocks().0.snapshot_for(SnapshotPurpose::CatchUp).unwrap(), model.clone())),
                1 if !frozen.is_empty() => {
                    let (snapshot, earlier) = frozen.swap_remove(rng.random_range(0..frozen.len()));
                    restore(&mut app, &bytes(snapshot)).unwrap();
                    model = earlier;
                }
                2 if table.is_some() && frozen.is_empty() => {
                    app.database().unwrap().sync().unwrap();
                    app = open();
                }
                _ => {
                    let value = rng.random_bool(0.6).then(|| vec![rng.random(); rng.random_range(0..3)]);
                    let reply = app.apply(StateCommand::new(Command::Set(key.clone(), value.clone())));
                    let earlier = match value {
                        Some(value) => model.insert(key.clone(), value),
                        None => model.remove(&key),
                    };
                    assert_eq!(reply.into_reply(), Some(earlier.is_some()));
                }
            }
            app.database().into_iter().for_each(|database| database.commit(b"position").unwrap());
            let from = model.range(key.clone()..).map(|(key, value)| (key.clone(), value.clone()));
            assert!(app.state().scan_from(&key).eq(from.clone()), "seed {seed}");
            assert!(app.state().scan(&key).eq(from.filter(|(found, _)| found.starts_with(&key))), "seed {seed}");
        }
    }
}

#[test]
fn a_snapshot_fails_if_its_table_is_closed_before_the_entries_are_written() {
    let mut app: Named = Cids::on_disk(Store::default(), MemoryTable::new()).unwrap().with_state();
    app.apply(StateCommand::new(Command::Set(vec![1], Some(vec![2]))));
    let database = app.database().unwrap();
    database.commit(b"position").and_then(|()| database.sync()).unwrap();
    let snapshot = app.snapshot();
    app.blocks().0.owner.inspect().list.rows.close();
    let error = snapshot.write_to(&mut Vec::new()).unwrap_err();
    assert!(error.to_string().contains("the member has stopped"), "{error}");
}

#[test]
fn a_command_and_its_save_touch_the_same_rows_with_any_number_of_keys() {
    let set = |number: u32| StateCommand::new(Command::Set(format!("key {number:04}").into(), Some(vec![1])));
    let rows = |keys: u32| {
        let table = CountingTable::default();
        let mut app: Named = Cids::on_disk(Store::default(), table.clone()).unwrap().with_state();
        let mut run = |commands: Vec<StateCommand<Command, Store>>| {
            commands.into_iter().for_each(|command| assert!(app.apply(command).into_reply().is_some()));
            let database = app.database().unwrap();
            database.commit(b"position").and_then(|()| database.sync()).unwrap();
            table.take_count()
        };
        run((0..keys).map(set).collect());
        let commands = [set(7), set(keys), link(0), StateCommand::new(Command::Unlink("0".into()))];
        let counts = commands.map(|command| run(vec![command]));
        assert_eq!(app.state().scan("key").take(3).count(), 3);
        let short_scan = table.take_count();
        assert_eq!(app.state().scan("key").count(), keys as usize + 1);
        assert!((keys as usize) < table.take_count(), "the table counts the rows of the state");
        (counts, short_scan)
    };
    let (counts, short_scan) = rows(20);
    assert!(counts.iter().chain([&short_scan]).all(|count| (3..20).contains(count)), "{counts:?}, {short_scan}");
    assert_eq!(rows(2_000), (counts, short_scan));
}

#[test]
fn the_simulation_of_the_testkit_runs_an_application_with_a_state() {
    let command = |rng: &mut StdRng| match rng.random_range(0..12) {
        number if rng.random_bool(0.6) => link(number),
        number => StateCommand::new(Command::Unlink(number.to_string())),
    };
    let content = |app: &Named| (entries(app), Vec::from_iter(app.blocks().list(None)));
    let simulation = Simulation::with_fingerprint(|| Cids::volatile(Store::default()).with_state(), command, content);
    assert!(simulation.seeds(0..1).check().unwrap().acknowledged_commands > 0);
}
