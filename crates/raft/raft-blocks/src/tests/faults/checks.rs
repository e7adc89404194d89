//! The invariants of a simulation run. They look into the stores, and trust no report of a member.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cid::Cid;
use futures::FutureExt;
use tokio::time::Instant;

use crate::cid_blocks::{CidBackend, key};
use crate::replica::BlockStoreReplica;
use crate::rows::KeySet;
use crate::tests::faults::clients::Known;
use crate::tests::faults::nemesis::{Nemesis, SLOW_WRITE_MAX};
use crate::tests::group::{TestApp, pass, until};
use crate::tests::store::{Cids, RAW, Store, cid, data};

/// The parts of a member's process that can have a copy of a block.
pub(super) struct Process {
    pub(super) replica: Arc<BlockStoreReplica<CidBackend<Store>>>,
    pub(super) store: Store,
}

impl Process {
    fn has(&self, number: u32, cid: &Cid) -> bool {
        has(&self.store, number, cid) || self.replica.view().pending_block(&key(cid)).is_some()
    }
}

impl<A: TestApp> Nemesis<'_, A> {
    /// Every acknowledged and undeleted block has an intact copy on a current member.
    ///
    /// After a restart, the copy may be in a log that has yet to be replayed. Waiting hides no loss: a refill needs a copy too.
    pub(super) async fn check_copies(&mut self) {
        let mut unseen = self.model.settled(Instant::now() + core::time::Duration::from_nanos(1));
        for _ in 0..300 {
            for id in self.group.nodes.keys() {
                unseen.retain(|(number, cid)| !self.processes.borrow()[id].has(*number, cid));
            }
            if unseen.is_empty() {
                return;
            }
            pass(100).await;
            self.start_stopped().await;
        }
        panic!("no member has a copy of {unseen:?}");
    }

    /// Once the faults have ended, all members list the same blocks, and their stores hold exactly those within seconds.
    pub(super) async fn check_stores(&mut self) {
        self.heal();
        for id in self.group.listed.clone() {
            if self.group.store(id).hides_failed_sync() {
                self.cut_power(id).await;
            }
        }
        self.start_stopped().await;
        self.reveal_damage().await;
        for id in self.group.listed.clone() {
            self.read_doubtful_copies(id).await;
            self.group.until_missing(id, 0).await;
        }
        let mut lists = BTreeSet::new();
        for id in self.group.listed.clone() {
            self.group.until_missing(id, 0).await;
            if self.untidy.contains(&id) {
                self.group[id].read(|app| app.cid_blocks().give_up_untracked()).await.unwrap().unwrap();
                self.delete_untracked(id).await.unwrap();
            }
            let list = self.group[id].read(|app| self.checked_list(id, app.cid_blocks())).await.unwrap();
            let store = self.group.store(id);
            let files = store.blocks();
            for listed in &list {
                let bytes = files.get(&store.key(listed));
                let is_intact = bytes.is_some_and(|bytes| number_in(listed, bytes).is_some());
                assert!(is_intact, "member {id} has {bytes:?} for {listed}");
            }
            let needed = BTreeSet::from_iter(list.iter().map(Cid::hash));
            self.await_free_space(id, |file| !needed.contains(file.hash())).await;
            lists.insert(list);
        }
        assert_eq!(lists.len(), 1, "the members' lists differ");
    }

    fn checked_list(&self, id: u64, blocks: &Cids) -> Vec<Cid> {
        let list = Vec::from_iter(blocks.list(None));
        let listed = BTreeSet::from_iter(&list);
        for (number, Known { cids, is_present, .. }) in self.model.known.borrow().iter() {
            assert_eq!(cids.map(|cid| listed.contains(&cid)), *is_present, "block {number} on member {id}");
            assert!(!listed.contains(&Cid::new_v1(RAW, *cids[0].hash())), "the file of block {number} was adopted");
        }
        list
    }

    /// A member that has applied a delete removes its file within seconds.
    pub(super) async fn await_free_space(&self, id: u64, is_deleted: impl Fn(&Cid) -> bool) {
        let left = || Vec::from_iter(self.group.stores[&id].blocks().into_iter().filter(|(file, _)| is_deleted(file)));
        // A slow write may still be under way.
        for _ in 0..(SLOW_WRITE_MAX + 3_000) / 250 {
            if left().is_empty() {
                return;
            }
            pass(250).await;
        }
        panic!("member {id} keeps the deleted blocks {:?}", left());
    }

    /// Reads the copies that have rotted, without waiting for their repair. No rule can know of them before that.
    ///
    /// It reads no copy that a power cut has torn or that a store was seeded with: members must find those by themselves.
    pub(super) async fn reveal_damage(&self) {
        for (id, number) in &self.rotten {
            self.read_copies(*id, &Known::new(*number).cids).await;
        }
    }

    /// Only a read finds a torn copy if a read has started its repair, or if it came with a volume that no label tells apart.
    async fn read_doubtful_copies(&self, id: u64) {
        let store = &self.group.stores[&id];
        let mut cids = Vec::from_iter(store.0.lock().repaired_in_place.clone());
        if store.0.lock().may_hide_torn_copies {
            cids.extend(self.processes.borrow()[&id].replica.list(KeySet::Listed, None));
        }
        self.read_copies(id, &cids).await;
    }

    async fn read_copies(&self, id: u64, cids: &[Cid]) {
        let Some(node) = self.group.nodes.get(&id) else { return };
        let read = |app: &A| {
            let blocks = app.cid_blocks();
            for cid in cids {
                let _an_error_reveals_it_too = blocks.0.wait(blocks.0.lookup(&key(cid)));
            }
        };
        until(async || node.stopped().now_or_never().is_some() || node.read_stale(read).await.is_ok()).await;
    }
}

#[track_caller]
pub(super) fn assert_majority_has(processes: &BTreeMap<u64, Process>, members: &[u64], blocks: &[(u32, Cid)]) {
    for (number, cid) in blocks {
        let copies = members.iter().filter(|id| processes[id].has(*number, cid)).count();
        assert!(members.len() / 2 < copies, "{copies} of the members {members:?} have block {number}");
    }
}

/// The number of the block, if `bytes` are an intact copy for `key`.
pub(super) fn number_in(key: &Cid, bytes: &[u8]) -> Option<u32> {
    let number = str::from_utf8(bytes).ok()?.parse().ok()?;
    (cid(number).hash() == key.hash()).then_some(number)
}

pub(super) fn has(store: &Store, number: u32, cid: &Cid) -> bool {
    store.copy(cid).is_some_and(|(bytes, _)| bytes == data(number))
}

pub(super) fn has_flushed(store: &Store, number: u32, cid: &Cid) -> bool {
    store.copy(cid) == Some((data(number), true))
}
