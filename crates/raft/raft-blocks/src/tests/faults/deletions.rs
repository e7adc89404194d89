//! Checks each deletion of an intact file against the member's list, and a sample of them against its saved state.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_raft::MemoryStorage;
use blockraft_table::MemoryTable;
use blockraft_testkit::rand::seq::IteratorRandom;
use cid::Cid;
use tokio::time::Instant;

use crate::cid_blocks::key;
use crate::rows::KeySet;
use crate::tests::faults::checks::{Process, number_in};
use crate::tests::faults::nemesis::Nemesis;
use crate::tests::group::{Group, TestApp};

/// The deletions since the last check.
#[derive(Default)]
pub(super) struct Deletions {
    /// The members and numbers of the blocks that were listed at that moment.
    of_listed_blocks: Vec<(u64, u32)>,
    /// By member and time.
    moments: BTreeMap<(u64, Instant), Moment>,
}

/// What a power cut would have left of a member when it began to delete `files`.
struct Moment {
    storage: MemoryStorage,
    table: Option<MemoryTable>,
    files: Vec<(u32, Cid)>,
}

impl<A: TestApp> Nemesis<'_, A> {
    pub(super) fn watch_deletions(&mut self, id: u64, process: &Process) {
        let replica = Arc::downgrade(&process.replica);
        let deletions = Arc::clone(&self.deletions);
        let storage = self.group.storages[&id].clone();
        let table = self.group.table(id);
        process.store.0.lock().before_delete = Some(Box::new(move |file, bytes, is_readable| {
            let Some(number) = number_in(file, bytes) else { return };
            let replica = replica.upgrade().unwrap();
            let copies = replica.owner.inspect();
            let is_held = copies.list.aliases(&key(file)).any(|alias| copies.tracker.pending_block(&alias).is_some());
            if is_held && !is_readable {
                return;
            }
            let mut deletions = deletions.lock();
            if copies.list.first_alias(KeySet::Listed, &key(file)).unwrap().is_some() {
                deletions.of_listed_blocks.push((id, number));
            }
            let capture =
                || Moment { storage: storage.copy(), table: table.as_ref().map(MemoryTable::copy), files: Vec::new() };
            deletions.moments.entry((id, Instant::now())).or_insert_with(capture).files.push((number, *file));
        }));
    }

    /// No file is deleted while the list has its multihash, or while a restart would rely on it.
    pub(super) async fn check_deletions(&mut self) {
        let Deletions { of_listed_blocks, moments } = core::mem::take(&mut *self.deletions.lock());
        assert_eq!(of_listed_blocks, [], "members have deleted the files of listed blocks");
        let Some(((id, _), moment)) = moments.into_iter().choose(&mut self.rng) else { return };
        // A start refuses a damaged log.
        moment.storage.log_disk().repair();
        let mut alone: Group<A> = Group {
            config: self.group.config,
            listed: (1..=id.max(3)).collect(),
            storages: BTreeMap::from([(id, moment.storage)]),
            tables: moment.table.map(|table| BTreeMap::from([(id, table)])),
            ..Group::planned(0)
        };
        let blocks = alone.app(id);
        // A member that has saved its own removal needs no file.
        if let Err(error) = alone.start_app(id, blocks).await {
            assert_eq!(error.kind(), blockraft_raft::ErrorKind::Removed, "{error}");
            return;
        }
        let check = |app: &A| {
            let blocks = app.cid_blocks();
            let view = blocks.0.view();
            for (number, file) in &moment.files {
                let aliases = Vec::from_iter(blocks.0.owner.inspect().list.aliases(&key(file)));
                for alias in aliases {
                    let is_needed = view.is_listed(&alias).unwrap() && view.expects_file(&alias).unwrap();
                    assert!(!is_needed, "member {id} has deleted block {number}, which its saved state lists");
                }
            }
        };
        alone[id].read_stale(check).await.unwrap();
        alone.crash(id).await;
    }
}
