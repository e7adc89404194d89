//! The invariants of a simulation run. They look into the stores, and trust no report of a member.

use std::collections::{BTreeMap, BTreeSet};

use cid::Cid;
use futures::FutureExt;
use tokio::time::Instant;

use crate::key::Key;
use crate::tests::faults::clients::Known;
use crate::tests::faults::nemesis::Nemesis;
use crate::tests::group::{pass, until};
use crate::tests::store::{Cids, Store, cid, data};

impl Nemesis<'_> {
    /// Every acknowledged and undeleted block has an intact copy on a current member.
    ///
    /// After a restart, the copy may be in a log that has yet to be replayed. Waiting hides no loss: a refill needs a copy too.
    pub(super) async fn check_copies(&mut self) {
        let mut unseen = self.model.settled(Instant::now() + core::time::Duration::from_nanos(1));
        for _ in 0..300 {
            for (id, node) in &self.group.nodes {
                unseen.retain(|(number, cid)| !has(&self.group.stores[id], *number, cid));
                let without_unstored = |blocks: &Cids| {
                    unseen.retain(|(_, cid)| blocks.0.copies.read().held_block(&key(cid)).is_none());
                };
                let _unless_starting = node.read_stale(without_unstored).now_or_never();
            }
            if unseen.is_empty() {
                return;
            }
            pass(100).await;
            self.start_stopped().await;
        }
        panic!("no member has a copy of {unseen:?}");
    }

    /// Once the faults have ended, all members list the same blocks, and their stores hold exactly those.
    pub(super) async fn check_stores(&mut self) {
        self.heal();
        self.start_stopped().await;
        self.reveal_damage().await;
        let mut lists = BTreeSet::new();
        for id in self.group.listed.clone() {
            self.group.until_missing(id, 0).await;
            let store = self.group.store(id);
            let compare = |blocks: &Cids| {
                for (number, Known { cids, is_present, .. }) in self.model.known.borrow().iter() {
                    assert_eq!(cids.map(|cid| blocks.has(&cid)), *is_present, "block {number} on member {id}");
                }
                if self.untidy.contains(&id) {
                    blocks.delete_untracked(store.blocks().into_keys()).unwrap();
                }
                let (list, mut left) = (Vec::from_iter(blocks.list(None)), store.blocks());
                for (key, listed) in BTreeMap::from_iter(list.iter().map(|cid| (store.key(cid), cid))) {
                    let bytes = left.remove(&key);
                    let number = bytes.as_ref().and_then(|bytes| str::from_utf8(bytes).ok()?.parse().ok());
                    let is_intact = number.is_some_and(|number| cid(number).hash() == key.hash());
                    assert!(is_intact, "member {id} has {bytes:?} for {listed}");
                }
                assert!(left.is_empty(), "member {id} keeps the deleted blocks {left:?}");
                list
            };
            lists.insert(self.group[id].read(compare).await.unwrap());
        }
        assert_eq!(lists.len(), 1, "the members' lists differ");
    }

    /// Reads the copies that have rotted, without waiting for their repair. No rule can know of them before that.
    ///
    /// It reads no copy that a power cut has torn or that a store was seeded with: members must find those by themselves.
    pub(super) async fn reveal_damage(&self) {
        for (id, number) in &self.rotten {
            let Some(node) = self.group.nodes.get(id) else { continue };
            let read = |blocks: &Cids| {
                for cid in Known::new(*number).cids {
                    blocks.0.wait(blocks.0.lookup(&key(&cid))).unwrap();
                }
            };
            until(async || node.stopped().now_or_never().is_some() || node.read_stale(read).await.is_ok()).await;
        }
    }
}

#[track_caller]
pub(super) fn assert_majority_has(stores: &[Store], blocks: &[(u32, Cid)]) {
    for (number, cid) in blocks {
        let copies = stores.iter().filter(|store| has(store, *number, cid)).count();
        assert!(stores.len() / 2 < copies, "{copies} of {} stores have block {number}", stores.len());
    }
}

fn has(store: &Store, number: u32, cid: &Cid) -> bool {
    store.copy(cid).is_some_and(|(bytes, _)| bytes == data(number))
}

pub(super) fn has_flushed(store: &Store, number: u32, cid: &Cid) -> bool {
    store.copy(cid) == Some((data(number), true))
}

fn key(cid: &Cid) -> Key {
    Key::new(&cid.to_bytes())
}
