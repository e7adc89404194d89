//! The calls of an operator that concern blocks: adoptions, deletes and backups. Each is checked at the moment of its success.

use core::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_raft::{RaftNode, SnapshotPurpose};
use blockraft_testkit::rand::RngExt;
use blockraft_testkit::rand::seq::IteratorRandom;
use tokio::time::Instant;

use crate::calls::BlockNode;
use crate::error::BlockError;
use crate::tests::faults::checks::{has, has_flushed};
use crate::tests::faults::nemesis::{Fault, Nemesis};
use crate::tests::faults::replacements::{ATTEMPTS_MAX, succeeds};
use crate::tests::faults::rivals::is_contested;
use crate::tests::group::{TestApp, pass, until};
use crate::tests::state::restore;
use crate::tests::store::{Cids, Store, cid, data, delete};

impl<A: TestApp> Nemesis<'_, A> {
    pub(super) fn new_numbers(&mut self, count: u32) -> Vec<u32> {
        self.next_number += count;
        (self.next_number - count..self.next_number).collect()
    }

    async fn until_success(&mut self, what: &str, call: impl AsyncFn(&RaftNode<A>) -> Result<(), BlockError>) {
        for attempt in 0..ATTEMPTS_MAX {
            self.prepare_attempt(attempt).await;
            if succeeds(call(&self.any_node())).await {
                return;
            }
        }
        panic!("{what} never succeeds");
    }

    pub(super) fn any_node(&mut self) -> RaftNode<A> {
        self.group.nodes.values().choose(&mut self.rng).unwrap().clone()
    }

    /// Puts blocks that no client uses.
    pub(super) async fn put_own(&mut self, count: u32) -> Vec<u32> {
        let numbers = self.new_numbers(count);
        let blocks = Vec::from_iter(numbers.iter().map(|number| (cid(*number), data(*number))));
        self.until_success("a put", async |node| node.put_many(blocks.clone()).await.map(drop)).await;
        numbers.iter().for_each(|number| self.model.record(*number, true));
        numbers
    }

    /// No fault of a store may keep this from succeeding.
    pub(super) async fn delete_own(&mut self, numbers: &[u32]) {
        self.model.known.borrow_mut().retain(|number, _| !numbers.contains(number));
        let cids = Vec::from_iter(numbers.iter().copied().map(cid));
        // A member that waits for a snapshot can't respond.
        self.group.traffic.lock().loses_transfers = false;
        self.any_node().delete_many(cids).await.unwrap();
        numbers.iter().for_each(|number| self.model.record(*number, false));
    }

    pub(super) async fn delete_on_full_stores(&mut self) {
        self.heal();
        let numbers = self.put_own(4).await;
        self.group.listed.clone().into_iter().for_each(|id| self.fill(id));
        self.pause().await;
        for id in self.group.listed.clone() {
            if self.rng.random() {
                self.cut_power(id).await;
            }
        }
        self.start_stopped().await;
        self.delete_own(&numbers).await;
        let hashes = BTreeSet::from_iter(numbers.iter().map(|number| *cid(*number).hash()));
        for (id, node) in self.group.nodes.iter().filter(|(id, _)| !self.untidy.contains(id)) {
            until(async || node.read(|_| ()).await.is_ok()).await;
            self.await_free_space(*id, |file| hashes.contains(file.hash())).await;
        }
    }

    /// Writes new blocks into the store of member `id`, without its knowledge.
    pub(super) fn bring_files(&mut self, id: u64) -> Vec<u32> {
        let count = self.rng.random_range(2..30);
        let numbers = self.new_numbers(count);
        numbers.iter().for_each(|number| self.group.store(id).overwrite(&cid(*number), Some(data(*number))));
        numbers
    }

    pub(super) fn record_adopted(&self, number: u32) {
        let stores = self.group.listed.iter().map(|id| &self.group.stores[id]);
        let holders = stores.filter(|store| has_flushed(store, number, &cid(number)));
        assert!(holders.count() >= 2, "no majority has the adopted block {number}");
        self.model.record(number, true);
    }

    /// Adopts blocks that only the store of member `id` has. A second adoption, deletes and `delete_untracked` may race with it.
    pub(super) async fn adopt(&mut self, id: u64, numbers: Vec<u32>) {
        let victim = self.rng.random::<bool>().then_some(numbers[0]);
        let mut is_deleted = false;
        for attempt in 0..ATTEMPTS_MAX {
            self.prepare_attempt(attempt).await;
            let deleter = self.any_node();
            let rival_delay = self.rng.random::<bool>().then(|| self.rng.random_range(0..20));
            let taken = AtomicUsize::new(0);
            let adopt = async |taken: &AtomicUsize| {
                let cids = numbers.iter().map(|number| Ok(cid(*number)));
                let listing = cids.inspect(|_| _ = taken.fetch_add(1, Ordering::Relaxed));
                assert_eq!(self.group[id].adopt(listing).await?.lost, 0);
                Ok(())
            };
            let rival = async {
                if let Some(delay) = rival_delay {
                    pass(delay).await;
                    succeeds(adopt(&AtomicUsize::new(0))).await;
                }
            };
            let tidy = async {
                // The adoption has begun once it has looked beyond its first CID.
                if happens(async || taken.load(Ordering::Relaxed) > 1).await {
                    let _refused_or_harmless = self.delete_untracked(id).await;
                }
            };
            let delete_victim = async {
                let Some(victim) = victim else { return };
                if happens(async || deleter.read_stale(|app| app.cid_blocks().has(&cid(victim))).await.unwrap_or(false))
                    .await
                {
                    is_deleted |= deleter.append_entry(A::command(delete(victim))).await.is_ok();
                }
            };
            if tokio::join!(biased; succeeds(adopt(&taken)), rival, tidy, delete_victim).0 {
                for number in numbers.iter().filter(|number| Some(**number) != victim) {
                    self.record_adopted(*number);
                }
                victim.into_iter().filter(|_| is_deleted).for_each(|victim| self.model.record(victim, false));
                return self.adopt_again(id).await;
            }
        }
        panic!("the adoption never succeeds");
    }

    /// A tidy store has only the files of listed and of deleted blocks, so adopting them all lists no further block.
    async fn adopt_again(&mut self, id: u64) {
        for attempt in 0..ATTEMPTS_MAX {
            if attempt > 0 && self.rng.random() {
                self.interrupt(Fault::Crash, id).await;
            }
            self.prepare_attempt(attempt).await;
            let mut files = self.group.store(id).blocks();
            // An adoption of the rivals' blocks would take a hold that their history lacks.
            files.retain(|file, _| !self.untidy.contains(&id) && !is_contested(file));
            if self.group.store(id).0.lock().is_by_multihash {
                self.model.has_adopted_multihashes.set(true);
            }
            if succeeds(async { self.group[id].adopt(files.into_keys().map(Ok)).await.map(drop) }).await {
                return;
            }
        }
        panic!("the repeated adoption never succeeds");
    }

    pub(super) async fn delete_untracked(&self, id: u64) -> Result<(), BlockError> {
        let store = &self.group.stores[&id];
        Ok(self.group[id].read(|app| app.cid_blocks().delete_untracked(store.blocks().into_keys())).await??)
    }

    /// The clients must be idle, since this changes the meaning of their requests.
    pub(super) async fn sometimes_ignore_codecs(&mut self) {
        if self.rng.random_bool(0.06) {
            println!("IgnoreCodecs");
            self.until_success("`ignore_codecs`", async |node| node.ignore_codecs().await).await;
            self.model.ignores_codecs.set(true);
        }
    }

    pub(super) async fn back_up_until_success(&mut self) {
        for attempt in 0..ATTEMPTS_MAX {
            self.prepare_attempt(attempt).await;
            if self.back_up(0).await {
                return;
            }
        }
        panic!("the backup never succeeds");
    }

    /// Writes a backup while commands continue. If that succeeds, it has all blocks but those that are `truly_lost`.
    pub(super) async fn back_up(&mut self, truly_lost: u64) -> bool {
        let lost = Arc::<AtomicU64>::default();
        let start = Instant::now();
        let freeze = |app: &A| {
            let blocks = app.cid_blocks();
            let snapshot = blocks.0.snapshot_for(SnapshotPurpose::Backup(Arc::clone(&lost))).unwrap();
            (snapshot, self.model.settled(start))
        };
        let node = self.group.nodes.values().choose(&mut self.rng).unwrap();
        let Ok((snapshot, expected)) = node.read(freeze).await else { return false };
        pass(self.rng.random_range(0..1_500)).await;
        let mut bytes = Vec::new();
        if let Err(error) = snapshot.write_to(&mut bytes) {
            println!("    {error}");
            return false;
        }
        let store = Store::default();
        restore(&mut Cids::volatile(store.clone()), &bytes).unwrap();
        for (number, cid) in expected {
            assert!(has(&store, number, &cid), "the backup lacks block {number}");
        }
        assert!(lost.load(Ordering::Relaxed) <= truly_lost, "the backup gives up {lost:?} blocks");
        true
    }
}

/// Whether the condition holds within a few round trips.
pub(super) async fn happens(holds: impl AsyncFn() -> bool) -> bool {
    for _ in 0..200 {
        if holds().await {
            return true;
        }
        pass(2).await;
    }
    false
}
