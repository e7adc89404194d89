//! Members that start on the wrong volume. The right one returns before the next fault.

use blockraft_raft::NodeId;
use blockraft_testkit::rand::RngExt;
use blockraft_testkit::rand::seq::IteratorRandom;
use cid::Cid;
use tokio::time::Instant;

use crate::tests::faults::checks::{assert_majority_has, has_flushed, number_in};
use crate::tests::faults::nemesis::Nemesis;
use crate::tests::faults::replacements::succeeds;
use crate::tests::group::{TestApp, assert_says, pass};
use crate::tests::store::{Store, WriteOutcome, cid, data};

impl<A: TestApp> Nemesis<'_, A> {
    /// The member may refill its empty mount point before its volume returns.
    pub(super) async fn unmount(&mut self, id: u64) {
        let volume = self.take_volume(id).await;
        self.run_without_volume(id).await;
        self.remount(id, volume).await;
    }

    /// The group must give up no block, and must put none where the volumes will hide it.
    ///
    /// If the logs still have all blocks, the members refill their mount points and accept them. A removal may then succeed.
    pub(super) async fn unmount_all(&mut self) {
        let mut volumes = Vec::new();
        for id in self.group.listed.clone() {
            volumes.push((id, self.take_volume(id).await));
        }
        let id = self.any_member();
        self.run_without_volume(id).await;
        if self.rng.random() && self.try_removal(id).await {
            volumes.retain(|(member, _)| *member != id);
            self.add_successor(id).await;
            for (id, volume) in volumes {
                self.remount(id, volume).await;
                self.start_stopped().await;
            }
            return;
        }
        let returns_alone = self.rng.random_bool(0.3);
        let later = volumes.split_off(if returns_alone { 1 } else { volumes.len() });
        for (id, volume) in volumes {
            self.group.crash(id).await;
            self.group.stores.insert(id, volume);
        }
        for (id, volume) in later {
            self.start_stopped().await;
            self.pause().await;
            self.remount(id, volume).await;
        }
    }

    /// Returns whether member `id` was removed, for which the others need all blocks.
    async fn try_removal(&mut self, id: u64) -> bool {
        let start = Instant::now();
        let node = self.any_node();
        let is_removed = succeeds(async { Ok(node.remove_member(NodeId(id)).await?) }).await;
        if is_removed {
            let others = Vec::from_iter(self.group.listed.iter().copied().filter(|other| *other != id));
            assert_majority_has(&self.processes.borrow(), &others, &self.model.settled(start));
        }
        is_removed
    }

    /// Two members exchange their volumes, and keep them.
    pub(super) async fn swap_volumes(&mut self, id: u64) {
        let other = *self.group.listed.iter().filter(|other| **other != id).choose(&mut self.rng).unwrap();
        self.reveal_damage().await;
        let first = self.take_volume(id).await;
        let second = self.take_volume(other).await;
        if [&first, &second].iter().all(|store| store.0.lock().owner.is_none()) {
            [&first, &second].iter().for_each(|store| store.0.lock().may_hide_torn_copies = true);
        }
        self.group.stores.insert(id, second);
        self.group.stores.insert(other, first);
        let swapped = |member| if member == id { other } else { id };
        let affected = self.rotten.iter().filter(|(member, _)| [id, other].contains(member));
        let moved = Vec::from_iter(affected.map(|(member, number)| (swapped(*member), *number)));
        self.rotten.extend(moved);
        self.untidy.extend([id, other]);
    }

    /// A label keeps the member from starting. Without one, it starts, but leaves the other group's files alone.
    pub(super) async fn mount_foreign_volume(&mut self, id: u64) {
        let volume = self.take_volume(id).await;
        let foreign = self.group.store(id);
        foreign.overwrite(&cid(FOREIGN_BLOCK), Some(data(FOREIGN_BLOCK)));
        if foreign.0.lock().keeps_label {
            foreign.0.lock().owner = Some("blockraft group 00 member 1 claim 1".to_owned());
            let blocks = self.group.app(id);
            assert_says(&self.group.start_app(id, blocks).await.unwrap_err(), "another group");
            foreign.assert_holds([FOREIGN_BLOCK]);
            self.group.stores.insert(id, volume);
        } else {
            self.run_without_volume(id).await;
            assert!(has_flushed(&foreign, FOREIGN_BLOCK, &cid(FOREIGN_BLOCK)), "member {id} has erased a foreign file");
            self.remount(id, volume).await;
        }
    }

    /// Destroys every copy of one block, and perhaps the label of member `id`. The operator consents, and deletes the block.
    pub(super) async fn lose_block(&mut self, id: u64) {
        let numbers = self.put_own(1).await;
        self.model.known.borrow_mut().remove(&numbers[0]);
        self.witnesses(0).await;
        for id in self.group.listed.clone() {
            self.group.crash(id).await;
            self.group.store(id).overwrite(&cid(numbers[0]), None);
        }
        if self.rng.random() {
            self.group.store(id).0.lock().owner = None;
        }
        self.start_stopped().await;
        pass(self.rng.random_range(0..2_000)).await;
        self.back_up(1).await;
        if self.rng.random() && succeeds(async { Ok(self.group[id].accept_store().await?) }).await {
            self.pause().await;
            self.back_up(1).await;
        }
        self.delete_own(&numbers).await;
    }

    /// Stops the member, and leaves it an empty mount point.
    async fn take_volume(&mut self, id: u64) -> Store {
        let volume = self.group.store(id);
        // Only a label tells a member that the volume has missed the replay of its log, and may have torn copies.
        if volume.0.lock().keeps_label && self.rng.random() {
            self.cut_power(id).await;
        } else {
            self.group.crash(id).await;
            volume.cut_power(|| WriteOutcome::Kept);
        }
        // An earlier fault may have torn a copy whose put the member has yet to replay.
        let is_rotten = |file: &Cid| self.rotten.iter().any(|(_, number)| cid(*number).hash() == file.hash());
        let has_torn_copy =
            volume.blocks().iter().any(|(file, bytes)| number_in(file, bytes).is_none() && !is_rotten(file));
        if has_torn_copy && !volume.0.lock().keeps_label {
            volume.0.lock().may_hide_torn_copies = true;
        }
        self.group.stores.insert(id, volume.blank());
        volume
    }

    async fn run_without_volume(&mut self, id: u64) {
        self.start_stopped().await;
        pass(self.rng.random_range(0..2_500)).await;
        if self.rng.random_bool(0.3) {
            self.cut_short(id).await;
            self.start_stopped().await;
            self.pause().await;
        }
        if self.rng.random_bool(0.3) {
            self.back_up(0).await;
        }
    }

    /// The volume hides what the member has stored meanwhile. The operator moves the files over that may be the last copies.
    async fn remount(&mut self, id: u64, volume: Store) {
        let start = Instant::now();
        let witnesses = self.witnesses(id).await;
        self.group.crash(id).await;
        for (file, bytes) in self.group.store(id).blocks() {
            let Some(number) = number_in(&file, &bytes).filter(|number| *number != FOREIGN_BLOCK) else { continue };
            let block = self.model.known.borrow().get(&number).copied().filter(|block| block.since < start);
            let is_witnessed = |cid| witnesses.iter().any(|store| has_flushed(store, number, &cid));
            if !block.is_some_and(|block| block.present().all(is_witnessed)) {
                volume.overwrite(&file, Some(bytes));
            }
        }
        self.group.stores.insert(id, volume);
        self.untidy.insert(id);
    }
}

const FOREIGN_BLOCK: u32 = u32::MAX;
