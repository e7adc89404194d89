//! The logic and `BlockNode` on the same blocks.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_raft::{App, SnapshotPurpose};
use blockraft_table::{KeyRange, MemoryTable, Table};
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::{RngExt, SeedableRng};
use cid::Cid;
use serde::{Deserialize, Serialize};

use crate::owner::ListChange;
use crate::recent_deletes::RecentDeletes;
use crate::tests::cids::{encode, with};
use crate::tests::group::{Group, soon, until};
use crate::tests::state::{bytes, restore};
use crate::tests::store::{Change, Cids, RAW, Store, cid, data, delete, put};
use crate::tracker::event::Event;
use crate::{AttachedBlock, BlockNode, BlocksWithState, StateCommand, StateLogic, Transaction};

/// Passes each command on to the transaction.
pub(super) struct Direct;

pub(super) type Shared = BlocksWithState<Direct, Store>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Call {
    Put,
    Hold(Vec<u8>),
    Delete(Vec<u8>),
    InsertKey,
}

impl StateLogic for Direct {
    type Command = Call;
    type Reply = bool;

    fn apply(transaction: &mut Transaction<'_>, call: Call, mut blocks: Vec<AttachedBlock>) -> bool {
        match call {
            Call::Put => transaction.put_block(blocks.pop().unwrap()),
            Call::Hold(cid) => transaction.hold_block(&cid.try_into().unwrap()),
            Call::Delete(cid) => transaction.delete_block(&cid.try_into().unwrap()),
            Call::InsertKey => {
                transaction.insert("k", "v");
                true
            }
        }
    }
}

type Command = StateCommand<Call, Store>;

pub(super) fn logic_put(cid: Cid, number: u32) -> Command {
    StateCommand::with_blocks(Call::Put, [(cid, data(number))]).unwrap()
}

pub(super) fn logic_hold(cid: Cid) -> Command {
    StateCommand::new(Call::Hold(cid.to_bytes()))
}

pub(super) fn logic_delete(cid: Cid) -> Command {
    StateCommand::new(Call::Delete(cid.to_bytes()))
}

pub(super) fn raw(number: u32) -> Cid {
    Cid::new_v1(RAW, *cid(number).hash())
}

pub(super) fn version_0(number: u32) -> Cid {
    Cid::new_v0(*cid(number).hash()).unwrap()
}

fn run(app: &mut Shared, command: impl Into<Command>) -> bool {
    let reply = app.apply(command.into());
    reply.has_changed_blocks() || reply.into_reply() == Some(true)
}

fn enter_protocol_2(blocks: &Cids) {
    blocks.0.owner.change_list(ListChange::RecordHolds).unwrap();
}

fn holders(app: &Shared, cid: Cid) -> (bool, bool) {
    app.holders(&cid).map(|holders| (holders.logic, holders.block_node)).unwrap()
}

fn save(app: &mut impl App) {
    let database = app.database().unwrap();
    database.commit(b"p").and_then(|()| database.sync()).unwrap();
}

#[test]
pub(super) fn neither_caller_deletes_the_block_of_the_other_under_any_cid() {
    for ignores_codecs in [false, true] {
        for other in [cid, raw, version_0] {
            let (blocks, store) = with([]);
            store.0.lock().is_by_multihash = true;
            enter_protocol_2(&blocks);
            let mut app: Shared = blocks.with_state();
            if ignores_codecs {
                run(&mut app, Change::ignore_codecs());
            }
            assert!(run(&mut app, logic_put(cid(1), 1)));
            assert!(!run(&mut app, Change::delete(other(1))));
            assert!(run(&mut app, Change::put(other(1), data(1)).unwrap()));
            assert!(run(&mut app, Change::delete(other(1))));
            assert!(run(&mut app, put(2)));
            assert!(!run(&mut app, logic_delete(other(2))));
            assert!(run(&mut app, logic_put(other(2), 2)));
            assert!(run(&mut app, logic_delete(other(2))));
            assert_eq!([1, 2].map(|number| holders(&app, cid(number))), [(true, false), (false, true)]);
            store.assert_holds([1, 2]);

            assert!(run(&mut app, logic_delete(cid(1))) && run(&mut app, delete(2)));
            store.assert_holds([]);
        }
    }
}

#[test]
fn before_protocol_2_commands_and_snapshots_are_those_of_release_0_7() {
    let mut app: Shared = with([1]).0.with_state();
    assert!(!run(&mut app, logic_put(cid(1), 1)));
    assert!(run(&mut app, logic_put(cid(2), 2)) && run(&mut app, logic_hold(cid(2))));
    assert_eq!(bytes(app.snapshot()), bytes(with([1, 2]).0.snapshot()));
    assert_eq!(app.holders(&cid(1)), None);
    assert!(run(&mut app, logic_delete(cid(1))) && run(&mut app, delete(2)));
    assert_eq!(app.blocks().count(), 0);
}

#[test]
fn a_later_logic_cannot_delete_the_blocks_of_a_plain_group() {
    let (blocks, store) = with([1]);
    enter_protocol_2(&blocks);
    let mut app: Shared = blocks.with_state();
    run(&mut app, StateCommand::new(Call::InsertKey));
    enter_protocol_2(app.blocks());
    assert!(run(&mut app, logic_put(cid(1), 1)) && run(&mut app, logic_delete(cid(1))));
    store.assert_holds([1]);
}

#[test]
pub(super) fn both_callers_hold_the_blocks_of_an_earlier_state() {
    let (blocks, store) = with([1]);
    let mut app: Shared = blocks.with_state();
    run(&mut app, logic_put(cid(2), 2));
    run(&mut app, StateCommand::new(Call::InsertKey));
    enter_protocol_2(app.blocks());
    assert!(run(&mut app, logic_delete(cid(1))) && run(&mut app, delete(2)) && run(&mut app, put(3)));
    assert_eq!([1, 2, 3].map(|number| holders(&app, cid(number))), [(false, true), (true, false), (false, true)]);
    store.assert_holds([1, 2, 3]);
    assert!(run(&mut app, delete(1)) && run(&mut app, logic_delete(cid(2))) && run(&mut app, delete(3)));
    store.assert_holds([]);
}

#[test]
fn a_delete_by_the_logic_without_a_hold_voids_no_adoption() {
    let blocks = with([]).0;
    enter_protocol_2(&blocks);
    let mut app: Shared = blocks.with_state();
    run(&mut app, Change::adopt(Cid::default(), Some(0)));
    run(&mut app, logic_delete(cid(1)));
    assert!(run(&mut app, Change::adopt(cid(1), Some(1))));
}

/// The CIDs that each caller holds, and the numbers of the adopted files.
#[derive(Clone, Default)]
struct Model {
    logic: BTreeSet<Cid>,
    put: BTreeSet<Cid>,
    adopted: BTreeSet<u32>,
}

#[test]
pub(super) fn holds_follow_a_model_through_snapshots_and_restarts() {
    const NAMES: [fn(u32) -> Cid; 3] = [cid, raw, version_0];
    for seed in 0..8 {
        let mut rng = StdRng::seed_from_u64(seed);
        let table = (seed % 4 != 0).then(MemoryTable::new);
        let open = || {
            let on_disk = |table| Cids::on_disk(Store::default(), table).unwrap();
            let blocks = table.clone().map_or_else(|| Cids::durable(Store::default()), on_disk);
            blocks.0.owner.inspect().list.rows.layer_rows_max = 8;
            blocks.0.owner.tell(Event::TaskStarted);
            blocks.with_state::<Direct>()
        };
        let mut app = open();
        enter_protocol_2(app.blocks());
        run(&mut app, Change::adopt(Cid::default(), Some(0)));
        let mut model = Model::default();
        let mut frozen = Vec::new();
        for _ in 0..400 {
            let number = rng.random_range(0..6);
            let name = NAMES[rng.random_range(0..3)](number);
            let is_replicated = app.blocks().has(&name);
            match rng.random_range(0..24) {
                0 => frozen.push((app.blocks().0.snapshot_for(SnapshotPurpose::CatchUp).unwrap(), model.clone())),
                1 | 2 if !frozen.is_empty() => {
                    let (snapshot, earlier) = frozen.swap_remove(rng.random_range(0..frozen.len()));
                    restore(&mut app, &bytes(snapshot)).unwrap();
                    model = earlier;
                }
                1..4 if table.is_some() && frozen.is_empty() => {
                    save(&mut app);
                    app = open();
                }
                4..6 => {
                    let mark = app.blocks().0.view().rules().delete_mark;
                    let was_put = NAMES.iter().any(|name| model.put.contains(&name(number)));
                    let is_new = model.adopted.insert(number) && !was_put;
                    assert_eq!(run(&mut app, Change::adopt_multihash(raw(number), mark)), is_new);
                }
                6..9 => {
                    let is_new = model.put.insert(name) && !model.adopted.contains(&number);
                    assert_eq!(run(&mut app, Change::put(name, data(number)).unwrap()), is_new);
                }
                9..11 => assert_eq!(run(&mut app, logic_put(name, number)), model.logic.insert(name)),
                11..14 => {
                    assert_eq!(run(&mut app, logic_hold(name)), is_replicated);
                    model.logic.extend(is_replicated.then_some(name));
                }
                14..19 => assert_eq!(run(&mut app, logic_delete(name)), model.logic.remove(&name)),
                _ => {
                    let was_held = model.put.remove(&name) | model.adopted.remove(&number);
                    assert_eq!(run(&mut app, Change::delete(name)), was_held);
                }
            }
            app.database().into_iter().for_each(|database| database.commit(b"p").unwrap());
            for number in 0..6 {
                let mut is_needed = false;
                for name in NAMES.map(|name| name(number)) {
                    let by_block_node = model.put.contains(&name) || model.adopted.contains(&number);
                    let is_held = by_block_node || model.logic.contains(&name);
                    assert_eq!(holders(&app, name), (model.logic.contains(&name), by_block_node), "seed {seed}");
                    assert!(!is_held || app.blocks().has(&name), "seed {seed}");
                    is_needed |= is_held;
                }
                assert_eq!(app.blocks().list(None).any(|it| it.hash() == cid(number).hash()), is_needed, "seed {seed}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn holds_reach_a_member_that_was_down_and_a_restored_group() {
    for tables in [None, Some(BTreeMap::new())] {
        let mut group = Group::<Shared> { tables, ..Group::planned(3) };
        for id in 1..=3 {
            let app = group.app(id);
            group.start_app(id, app).await.unwrap();
        }
        group[1].put_many([(cid(1), data(1))]).await.unwrap();
        group.catch_up().await;
        group.shut_down(3).await;
        group[1].append_entries([logic_hold(cid(1)), logic_put(cid(2), 2)]).await.unwrap();
        assert_eq!(group[2].delete_many([cid(1), cid(2)]).await.unwrap(), 1);
        group.catch_up().await;
        for node in group.nodes.values() {
            node.snapshot().await.unwrap();
            until(async || node.stats().log_size == 0).await;
        }
        let app = group.app(3);
        group.start_app(3, app).await.unwrap();
        let both = |app: &Shared| [1, 2].map(|number| holders(app, cid(number)));
        assert_eq!(soon(group[3].read(both)).await.unwrap(), [(true, false); 2]);
        assert!(group[1].compare_replicas().await.unwrap().all_equal());

        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("backup");
        group[1].backup(&path).await.unwrap();
        let mut restored = Group::<Shared> { seed: 100, ..Group::planned(1) };
        let app = restored.app(1);
        restored.start_with(1, app, |builder| builder.bootstrap_from(&path)).await.unwrap();
        assert_eq!(restored[1].delete_many([cid(1), cid(2)]).await.unwrap(), 0);
        assert_eq!(restored[1].get(&cid(2)).await.unwrap(), Some(data(2)));
    }
}

#[test]
fn holds_keep_their_bytes_and_a_plain_put_has_no_record() {
    let key = |cid: Cid| [&[36][..], &cid.to_bytes()].concat();
    let adoption = Change::adopt_multihash(raw(7), 1);
    assert_eq!(encode(adoption.clone()), [&[69][..], &key(raw(7)), &[1, 8, 1, 0, 0, 0, 0, 0, 0, 0]].concat());
    let table = MemoryTable::new();
    let mut app: Shared = Cids::on_disk(Store::default(), table.clone()).unwrap().with_state();
    enter_protocol_2(app.blocks());
    assert!(run(&mut app, adoption) && run(&mut app, logic_hold(cid(7))) && run(&mut app, put(8)));
    save(&mut app);

    let holds = [0, 1, 1, 2, 1, 0x71];
    let rules = vec![2, 0, 1, 1, 0, 0, 1];
    assert!(postcard::from_bytes::<(bool, Option<RecentDeletes>)>(&rules).is_err(), "release 0.7.0 would open it");
    let rows = [(vec![6], rules), ([&[8][..], &raw(7).to_bytes()].concat(), holds.to_vec())];
    assert_eq!(table.view().scan(KeyRange { first: &[6], end: &[9] }, 9).unwrap(), rows);

    let item = |parts: &[&[u8]]| [&(parts.concat().len() as u32).to_le_bytes()[..], &parts.concat()].concat();
    let golden = [
        [item(&[&[33, 0]]), item(&[&[1]])].concat(),
        [item(&[&[36, 0]]), item(&[&[0, 1]])].concat(),
        [item(&[&[37, 0]]), item(&[&[1], &key(raw(7)), &holds]), item(&[&[0]])].concat(),
        [item(&[&[7, 2]]), item(&[&key(raw(7))]), item(&[&key(cid(8))])].concat(),
    ]
    .concat();
    let list = |blocks: &Cids| bytes(blocks.0.snapshot_for(SnapshotPurpose::CatchUp).unwrap());
    assert_eq!(list(app.blocks()), golden);
    let mut restored = with([]).0;
    restore(&mut restored, &golden).unwrap();
    assert_eq!(list(&restored), golden);
}
