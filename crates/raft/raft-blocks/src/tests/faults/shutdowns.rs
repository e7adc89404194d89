//! A clean shutdown during a call of the operator. The call must end soon, with an error or with its complete result.

use std::fs;
use std::path::Path;

use blockraft_raft::{Agreement, App, Comparison, LogIndex, RaftNode};
use blockraft_testkit::rand::RngExt;
use blockraft_testkit::rand::seq::IndexedRandom;
use bytes::Bytes;
use cid::Cid;
use futures::future::try_join_all;
use tokio::time::Instant;

use crate::calls::BlockNode;
use crate::error::BlockError;
use crate::tests::faults::checks::has;
use crate::tests::faults::nemesis::{Nemesis, REQUEST_TIMEOUT};
use crate::tests::group::{Group, TestApp, pass, soon, until};
use crate::tests::state::restore;
use crate::tests::store::{Cids, Store, cid, data};

impl<A: TestApp> Nemesis<'_, A> {
    pub(super) async fn shut_down_in_call(&mut self, id: u64) {
        match self.rng.random_range(0..9) {
            0 => self.stop_backup(id, true).await,
            1 => self.stop_backup(id, false).await,
            2 => self.stop_export(id).await,
            3 => self.stop_gets(id).await,
            4 => self.stop_listing(id).await,
            5 => self.stop_adoption(id).await,
            6 => self.stop_comparison(id).await,
            7 => self.stop_snapshot(id).await,
            _ => self.stop_tidying(id).await,
        }
    }

    /// Starts `call` and the shutdown at about the same time, in either order. Returns the result of a call that succeeds.
    async fn race<T>(
        &mut self,
        id: u64,
        what: &str,
        call: impl AsyncFnOnce(&RaftNode<A>) -> Result<T, BlockError>,
    ) -> Option<T> {
        let node = self.group[id].clone();
        let limit = *[8, 60, 400].choose(&mut self.rng).unwrap();
        let call_delay = self.rng.random_range(0..limit / 4);
        let stop_delay = self.rng.random_range(0..limit);
        let call = async {
            pass(call_delay).await;
            (soon(call(&node)).await, Instant::now())
        };
        let stop = async {
            pass(stop_delay).await;
            self.group.shut_down(id).await;
            Instant::now()
        };
        let ((result, ended), stopped) = tokio::join!(biased; call, stop);
        println!("  {what}: {:?}", result.as_ref().map(drop).map_err(ToString::to_string));
        assert!(ended < stopped + REQUEST_TIMEOUT, "{what} outlasts the shutdown by {:?}", ended - stopped);
        result.ok()
    }

    /// A failed backup leaves the earlier file as it was.
    async fn stop_backup(&mut self, id: u64, has_blocks: bool) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("backup");
        // A backup without blocks replaces no unknown content.
        let earlier = if has_blocks { "earlier" } else { "" };
        fs::write(&path, earlier).unwrap();
        let start = Instant::now();
        let back_up = async |node: &RaftNode<A>| {
            Ok(if has_blocks { node.backup(&path).await } else { node.backup_without_blocks(&path).await }?)
        };
        match self.race(id, "a backup", back_up).await {
            Some(_) => check_backup::<A>(&path, &self.model.settled(start), has_blocks).await,
            None => assert_eq!(fs::read(&path).unwrap(), earlier.as_bytes(), "a failed backup has replaced a file"),
        }
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1, "a backup has left a temporary file");
    }

    /// A member in memory writes a backup in one step, so this lets time pass between the freeze and the write.
    async fn stop_export(&mut self, id: u64) {
        let start = Instant::now();
        let delay = self.rng.random_range(0..40);
        let export = async |node: &RaftNode<A>| {
            let snapshot = node.read(App::snapshot).await?;
            pass(delay).await;
            let mut bytes = Vec::new();
            Ok(snapshot.write_to(&mut bytes).map(|()| bytes)?)
        };
        let Some(bytes) = self.race(id, "an export", export).await else { return };
        let store = Store::default();
        restore(&mut Cids::volatile(store.clone()), &bytes).unwrap();
        for (number, cid) in self.model.settled(start) {
            assert!(has(&store, number, &cid), "the export lacks block {number}");
        }
    }

    async fn stop_gets(&mut self, id: u64) {
        let start = Instant::now();
        let delay = self.rng.random_range(0..40);
        let cids = Vec::from_iter(self.model.settled(start).into_iter().map(|(_, cid)| cid));
        let get = async |node: &RaftNode<A>| -> Result<Vec<Option<Bytes>>, BlockError> {
            let reads = node.read(|app| Vec::from_iter(cids.iter().map(|cid| app.cid_blocks().get(cid)))).await?;
            pass(delay).await;
            Ok(try_join_all(reads).await?)
        };
        let Some(found) = self.race(id, "reading", get).await else { return };
        for (number, cid) in self.model.settled(start) {
            let index = cids.iter().position(|asked| *asked == cid).unwrap();
            assert_eq!(found[index], Some(data(number)), "block {number}");
        }
    }

    /// Lists the blocks, and scans the state of a logic.
    async fn stop_listing(&mut self, id: u64) {
        let note = self.new_numbers(1)[0];
        let has_note = self.notes.as_ref().map(|notes| notes.has);
        if has_note.is_some() {
            // A member that waits for a snapshot can't respond.
            self.group.traffic.lock().loses_transfers = false;
            self.insert_note(note).await;
        }
        let start = Instant::now();
        let list = move |app: &A| {
            let blocks = app.cid_blocks();
            (Vec::from_iter(blocks.list(None)), blocks.count(), has_note.is_none_or(|has| has(app, note)))
        };
        let list = async |node: &RaftNode<A>| Ok(node.read_blocking(list).await?);
        let Some((listed, count, is_scanned)) = self.race(id, "a listing", list).await else { return };
        assert!(is_scanned, "the scan lacks note {note}");
        assert_eq!(listed.len(), count, "the listing is cut short");
        assert_lists(&listed, &self.model.settled(start));
    }

    /// The operator repeats an adoption that has failed.
    async fn stop_adoption(&mut self, id: u64) {
        let numbers = self.bring_files(id);
        let adopt = async |node: &RaftNode<A>| node.adopt(numbers.iter().copied().map(cid).map(Ok)).await;
        let Some(adopted) = self.race(id, "an adoption", adopt).await else { return self.adopt(id, numbers).await };
        assert_eq!((adopted.added, adopted.lost), (numbers.len(), 0));
        numbers.iter().for_each(|number| self.record_adopted(*number));
    }

    async fn stop_comparison(&mut self, id: u64) {
        let compare = async |node: &RaftNode<A>| Ok(node.compare_replicas().await?);
        if let Some(comparison) = self.race(id, "a comparison", compare).await {
            self.assert_no_difference(&comparison);
        }
    }

    #[track_caller]
    pub(super) fn assert_no_difference(&self, comparison: &Comparison) {
        let may_be_equal = |agreement: &Agreement| matches!(agreement, Agreement::Equal | Agreement::Unknown(_));
        assert!(comparison.members.values().all(may_be_equal), "{comparison:?}");
        assert_eq!(Vec::from_iter(comparison.members.keys().map(|id| id.0)), self.group.listed);
    }

    /// The next start needs no entry that the snapshot covers.
    async fn stop_snapshot(&mut self, id: u64) {
        let applied = self.group[id].stats().last_applied;
        let snapshot = async |node: &RaftNode<A>| Ok(node.snapshot().await?);
        let Some(covered): Option<LogIndex> = self.race(id, "a snapshot", snapshot).await else { return };
        assert!(covered >= applied, "the snapshot ends at {covered:?}, before {applied:?}");
        self.start_stopped().await;
        assert!(self.group[id].stats().last_applied >= covered, "the snapshot at {covered:?} is lost");
    }

    /// A member may put the deletion off until it has saved its state.
    async fn stop_tidying(&mut self, id: u64) {
        let number = self.new_numbers(1)[0];
        let store = self.group.store(id);
        let file = store.key(&cid(number));
        store.overwrite(&file, Some(data(number)));
        let tidy = move |app: &A| app.cid_blocks().delete_untracked([file]);
        let tidy = async |node: &RaftNode<A>| Ok(node.read_blocking(tidy).await??);
        if self.race(id, "`delete_untracked`", tidy).await.is_some() && store.copy(&file).is_some() {
            self.heal();
            self.start_stopped().await;
            until(async || self.group[id].read(|_| ()).await.is_ok()).await;
            self.await_free_space(id, |left| *left == file).await;
        }
        store.overwrite(&file, None);
    }
}

/// Starts a group from the backup.
async fn check_backup<A: TestApp>(path: &Path, expected: &[(u32, Cid)], has_blocks: bool) {
    let mut restored = Group::<A>::planned(1);
    let app = restored.app(1);
    restored.start_with(1, app, |builder| builder.bootstrap_from(path)).await.unwrap();
    assert_lists(&restored[1].read(|app| Vec::from_iter(app.cid_blocks().list(None))).await.unwrap(), expected);
    for (number, cid) in expected.iter().filter(|_| has_blocks) {
        assert!(has(&restored.stores[&1], *number, cid), "the backup lacks block {number}");
    }
    restored.crash(1).await;
}

#[track_caller]
fn assert_lists(listed: &[Cid], expected: &[(u32, Cid)]) {
    for (number, cid) in expected {
        assert!(listed.contains(cid), "block {number} isn't listed");
    }
}
