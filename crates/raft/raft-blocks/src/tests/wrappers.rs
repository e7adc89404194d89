//! An application that contains a block store.

use std::collections::BTreeMap;
use std::io;

use blockraft_raft::{
    App, BlockRepairer, Database, Deduplicated, Error, ErrorKind, ExternalData, Request, Snapshot, SnapshotReader,
};

use blockraft_table::MemoryTable;

use crate::tests::group::{Group, assert_says, soon, until};
use crate::tests::store::{Change, Cids, Store, cid, data, put};

/// Gives each put a name.
struct Named {
    names: BTreeMap<u32, String>,
    blocks: Cids,
    forwards_all: bool,
}

impl Named {
    fn with_names(&self, blocks: Snapshot) -> Snapshot {
        let names = Snapshot::of_items([self.names.clone()]);
        Snapshot::of_bytes(move |out| names.write_to(out).and_then(|()| blocks.write_to(out)))
    }
}

impl App for Named {
    type Command = (u32, Change);
    type Reply = bool;

    fn apply(&mut self, (name, change): Self::Command) -> bool {
        self.names.insert(name, change.cid().to_string());
        self.blocks.apply(change)
    }

    fn snapshot(&self) -> Snapshot {
        self.with_names(self.blocks.snapshot())
    }

    fn local_snapshot(&self) -> Option<Snapshot> {
        Some(self.with_names(self.blocks.local_snapshot()?))
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.names = snapshot.item()?;
        self.blocks.restore(snapshot)
    }

    fn external_data(&self) -> Option<ExternalData<Self, Self::Command>> {
        let data = self.blocks.external_data().filter(|_| self.forwards_all)?;
        Some(data.wrap(|app: &Self| &app.blocks, |(_, change)| core::slice::from_ref(change), Self::with_names))
    }

    fn repairer(&self) -> Option<BlockRepairer> {
        self.blocks.repairer()
    }

    fn database(&mut self) -> Option<&mut dyn Database> {
        self.blocks.database()
    }
}

/// Has no state of its own.
struct Transparent(Cids);

impl App for Transparent {
    type Command = Change;
    type Reply = bool;

    fn apply(&mut self, change: Change) -> bool {
        self.0.apply(change)
    }

    fn snapshot(&self) -> Snapshot {
        self.0.snapshot()
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0.restore(snapshot)
    }

    fn repairer(&self) -> Option<BlockRepairer> {
        self.0.repairer()
    }

    fn database(&mut self) -> Option<&mut dyn Database> {
        self.0.database()
    }
}

type Wrapped = Group<Deduplicated<Named>>;

async fn start(group: &mut Wrapped, id: u64, forwards_all: bool) {
    let app = Named { names: BTreeMap::new(), blocks: Cids::durable(group.store(id)), forwards_all };
    group.start_app(id, Deduplicated::new(app)).await.unwrap();
}

async fn put_named(group: &Wrapped, number: u32) -> Result<bool, Error> {
    Ok(group[1].append_entry(Request::new(number.to_string(), (number, put(number)))).await?.unwrap())
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_wrapper_that_forwards_external_data_survives_a_lost_block_and_refuses_puts_when_full() {
    let mut group = Wrapped::planned(3);
    for id in 1..=3 {
        start(&mut group, id, true).await;
    }
    put_named(&group, 0).await.unwrap();
    group[3].read(|_| ()).await.unwrap();
    group.shut_down(3).await;
    put_named(&group, 1).await.unwrap();
    for id in [1, 2] {
        group[id].read(|_| ()).await.unwrap();
        group[id].snapshot().await.unwrap();
        until(async || group[id].stats().log_size == 0).await;
        group.store(id).overwrite(&cid(1), None);
    }
    start(&mut group, 3, true).await;
    assert_eq!(group[3].read(|app| app.names.len()).await.unwrap(), 2);

    group.store(2).set_capacity(Some(0));
    put_named(&group, 2).await.unwrap();
    until(async || group[1].peers()[0].blocks.is_some_and(|health| health.is_full)).await;
    assert_eq!(put_named(&group, 3).await.unwrap_err().kind(), ErrorKind::StorageFull);
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_wrapper_that_forwards_only_the_repairer_is_repaired() {
    let mut group = Wrapped::planned(2);
    for id in 1..=2 {
        start(&mut group, id, false).await;
    }
    put_named(&group, 0).await.unwrap();
    group[1].snapshot().await.unwrap();
    group.store(1).damage(&cid(0));
    assert_eq!(soon(group[1].read(|app| app.blocks.get(&cid(0))).await.unwrap()).await.unwrap(), Some(data(0)));
}

#[tokio::test(start_paused = true)]
pub(super) async fn only_a_wrapper_without_state_may_forward_the_database() {
    let on_disk = || Cids::on_disk(Store::default(), MemoryTable::new()).unwrap();
    let named = || Named { names: BTreeMap::new(), blocks: on_disk(), forwards_all: false };
    assert_says(&Group::planned(1).start_app(1, named()).await.unwrap_err(), "`CidBlocks::with_state`");
    let refusal = Group::planned(1).start_app(1, Deduplicated::new(named())).await.unwrap_err();
    assert_eq!(refusal.kind(), ErrorKind::Invalid);
    let mut group = Group::planned(1);
    group.start_app(1, Deduplicated::new(Transparent(on_disk()))).await.unwrap();
    assert_eq!(group[1].append_entry(put(0).into()).await.unwrap(), Ok(true));
}

/// Forwards the repairer, or nothing.
struct Bare {
    blocks: Cids,
    forwards_repairer: bool,
}

impl App for Bare {
    type Command = Change;
    type Reply = bool;

    fn apply(&mut self, change: Change) -> bool {
        self.blocks.apply(change)
    }

    fn snapshot(&self) -> Snapshot {
        self.blocks.snapshot()
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.blocks.restore(snapshot)
    }

    fn repairer(&self) -> Option<BlockRepairer> {
        self.blocks.repairer().filter(|_| self.forwards_repairer)
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn members_record_holds_whatever_their_wrappers_forward() {
    let mut group = Group::planned(2);
    for id in 1..=2 {
        let app = Bare { blocks: Cids::volatile(group.store(id)), forwards_repairer: id == 1 };
        group.start_app(id, app).await.unwrap();
    }
    group[1].append_entry(put(0)).await.unwrap();
    for id in 1..=2 {
        assert!(group[id].read(|app| app.blocks.0.view().rules().rules.holds.is_some()).await.unwrap());
    }
    assert!(group[1].compare_replicas().await.unwrap().all_equal());
}
