//! A state that grows until the volume of one member is nearly full.

use blockraft_raft::{App, Error, ErrorKind, ExternalStore, NodeId};
use blockraft_testkit::rand::RngExt;
use tokio::time::Instant;

use crate::tests::faults::nemesis::Nemesis;
use crate::tests::group::volume::rows;
use crate::tests::group::{TEST_TIMEOUT, TestApp, pass, until};
use crate::tests::store::{delete, put};

/// The commands of a logic that enlarge and shrink its state without any block.
pub(super) struct Notes<A: App> {
    pub(super) insert: fn(u32) -> A::Command,
    pub(super) remove: fn(u32) -> A::Command,
    pub(super) has: fn(&A, u32) -> bool,
}

impl<A: TestApp> Nemesis<'_, A> {
    /// All members refuse growth without an effect, but no removal. None stops, and growth resumes with the space.
    pub(super) async fn fill_volume(&mut self, id: u64) {
        let Some(table) = self.group.table(id) else { return self.delete_on_full_stores().await };
        self.heal();
        let volume = self.group.volumes.as_ref().unwrap()[&id].clone();
        let notes = self.new_numbers(4);
        self.insert_note(notes[0]).await;
        let mut blocks = self.put_own(2).await;
        volume.set_rows_max(Some(rows(&table) + self.rng.random_range(0..12)));
        blocks.extend(self.grow_until_full(id).await);
        // From now on, the clients' deletes don't free enough.
        volume.set_rows_max(Some(0));
        self.until_all_know_full(id).await;
        self.assert_growth_is_refused(&notes[1..]).await;

        if self.rng.random() {
            let member = self.any_member();
            self.cut_short(member).await;
            self.start_stopped().await;
        }
        self.model.known.borrow_mut().retain(|number, _| !blocks.contains(number));
        for number in blocks {
            self.remove(|| A::command(delete(number))).await;
            self.model.record(number, false);
        }
        if let Some(remove) = self.notes.as_ref().map(|notes| notes.remove) {
            self.remove(|| remove(notes[0])).await;
        }
        self.assert_no_note(&notes).await;

        volume.set_rows_max(None);
        self.insert_note(notes[0]).await;
        self.put_own(1).await;
    }

    /// Returns the blocks that were put.
    async fn grow_until_full(&mut self, id: u64) -> Vec<u32> {
        let deadline = Instant::now() + TEST_TIMEOUT;
        let mut numbers = Vec::new();
        while !self.is_volume_full(id) {
            assert!(Instant::now() < deadline, "member {id} doesn't notice its full volume");
            let number = self.new_numbers(1)[0];
            let result = self.any_node().append_entry(A::command(put(number))).await.map(drop);
            if !result.as_ref().is_err_and(|error| error.kind() == ErrorKind::Unknown) {
                self.model.record(number, result.is_ok());
            }
            numbers.extend(result.is_ok().then_some(number));
            pass(150).await;
        }
        numbers
    }

    fn is_volume_full(&self, id: u64) -> bool {
        self.processes.borrow()[&id].replica.external().is_volume_full()
    }

    async fn until_all_know_full(&self, id: u64) {
        // A measurement from before the last change of the limit may still be under way.
        pass(3_500).await;
        assert!(self.is_volume_full(id));
        for (_, node) in self.group.nodes.iter().filter(|(other, _)| **other != id) {
            let peer = || node.peers().into_iter().find(|peer| peer.id == NodeId(id) && peer.connected);
            until(async || peer().and_then(|peer| peer.blocks).is_some_and(|health| health.is_full)).await;
        }
    }

    /// Tries one of the numbers at each member.
    async fn assert_growth_is_refused(&self, numbers: &[u32]) {
        for ((id, node), number) in self.group.nodes.iter().zip(numbers) {
            until(async || node.read(|_| ()).await.is_ok()).await;
            let note = self.notes.as_ref().map(|notes| (notes.insert)(*number));
            for command in note.into_iter().chain([A::command(put(*number))]) {
                let refusal = node.append_entry(command).await.err();
                assert_eq!(refusal.as_ref().map(Error::kind), Some(ErrorKind::StorageFull), "at {id}: {refusal:?}");
            }
            self.model.record(*number, false);
        }
    }

    /// Repeats a removal only through an election or a restart.
    async fn remove(&mut self, command: impl Fn() -> A::Command) {
        let node = self.any_node();
        until(async || {
            let error = node.append_entry(command()).await.err();
            let is_transient = |error: &Error| matches!(error.kind(), ErrorKind::Unavailable | ErrorKind::Unknown);
            assert!(error.as_ref().is_none_or(is_transient), "a removal is refused: {error:?}");
            error.is_none()
        })
        .await;
    }

    pub(super) async fn insert_note(&mut self, number: u32) {
        let node = self.any_node();
        let Some(notes) = &self.notes else { return };
        until(async || node.append_entry((notes.insert)(number)).await.is_ok()).await;
    }

    async fn assert_no_note(&self, numbers: &[u32]) {
        let Some(notes) = &self.notes else { return };
        for node in self.group.nodes.values() {
            let check =
                |app: &A| numbers.iter().for_each(|number| assert!(!(notes.has)(app, *number), "note {number}"));
            until(async || node.read(check).await.is_ok()).await;
        }
    }
}
