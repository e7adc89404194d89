//! The read-only view of the tracker and the list. It reads the table only after it has released the lock.

use std::io;

use blockraft_raft::StoreReport;

use crate::backend::BlockStoreBackend;
use crate::key::Key;
use crate::list::ListRules;
use crate::owner::BlockOwner;
use crate::ownership_record::OwnershipRecord;
use crate::recent_deletes::RecentDeletes;
use crate::rows::map::RowRange;
use crate::rows::read::RowRead;
use crate::rows::{KeySet, TableHandle};
use crate::tracker::facts::CopySet;
use crate::tracker::state::StoreError;
use crate::tracker::state::pending_writes::QueuePosition;
use crate::tracker::status::TrackerStatus;

pub(crate) struct BlockView<'a, B: BlockStoreBackend>(pub(super) &'a BlockOwner<B>);

impl<B: BlockStoreBackend> BlockView<'_, B> {
    /// Returns the listed key that a read of `key` resolves to. It may be another CID with the same multihash. The caller
    /// must have a reference to the application, so that no command is applied meanwhile.
    pub(crate) fn find(&self, key: &Key) -> io::Result<Option<Key>> {
        let (exact, looks_up_multihashes) = self.begin_listed(key)?;
        if exact.exists(&self.0.list_failure)? {
            return Ok(Some(key.clone()));
        }
        if !looks_up_multihashes {
            return Ok(None);
        }
        let search = self.0.state.read().list.begin_alias_search(key)?;
        search.finish(key, &self.0.list_failure)
    }

    /// Whether the list has exactly this key.
    pub(crate) fn is_listed(&self, key: &Key) -> io::Result<bool> {
        self.begin_listed(key)?.0.exists(&self.0.list_failure)
    }

    fn begin_listed(&self, key: &Key) -> io::Result<(RowRead, bool)> {
        let list = &self.0.state.read().list;
        Ok((list.rows.begin_contains(KeySet::Listed, key)?, list.rules().looks_up_multihashes()))
    }

    pub(crate) fn is_in(&self, set: CopySet, key: &Key) -> io::Result<bool> {
        let state = self.0.state.read();
        let read = state.list.rows.begin_contains(state.key_set(set), key)?;
        drop(state);
        read.exists(&self.0.list_failure)
    }

    /// One of the application's entries.
    pub(crate) fn entry(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let read = self.0.state.read().list.rows.begin_get(RowRange::Entries, key)?;
        read.value(&self.0.list_failure)
    }

    pub(crate) fn pending_block(&self, key: &Key) -> Option<B::Block> {
        self.0.state.read().tracker.pending_block(key).cloned()
    }

    /// The blocks that were queued before `position`, and are still pending.
    pub(crate) fn pending_before(&self, position: QueuePosition) -> Vec<B::Block> {
        self.0.state.read().tracker.pending_before(position)
    }

    /// Whether the store should have the listed block `key`.
    pub(crate) fn expects_file(&self, key: &Key) -> io::Result<bool> {
        // A put makes a missing block pending, so both facts must come from one look.
        let state = self.0.state.read();
        let is_pending = state.tracker.pending_block(key).is_some();
        let missing = state.list.rows.begin_contains(KeySet::Missing, key)?;
        drop(state);
        Ok(!is_pending && !missing.exists(&self.0.list_failure)?)
    }

    /// Whether a read waits for the repair of `key`.
    pub(crate) fn is_awaited(&self, key: &Key) -> bool {
        self.0.state.read().tracker.is_awaited(key)
    }

    /// The tracker's status. Once the list has failed, the number of missing blocks is unknown.
    pub(crate) fn status(&self) -> TrackerStatus {
        let mut status = self.0.state.read().tracker.status();
        if self.0.list_failure.has_failed() {
            status.report.health.missing = None;
            status.missing_blocks = None;
        }
        status
    }

    /// The health of this member's store.
    pub(crate) fn report(&self) -> StoreReport {
        let TrackerStatus { mut report, store_error, .. } = self.status();
        report.error = store_error.and_then(io_error::<B>).map(|error| error.to_string());
        report
    }

    /// The store's last error, unless its block has been stored or deleted since.
    pub(crate) fn store_error(&self) -> Option<io::Error> {
        self.status().store_error.and_then(io_error::<B>)
    }

    pub(crate) fn record(&self) -> OwnershipRecord {
        self.0.state.read().tracker.record().clone()
    }

    pub(crate) fn rules(&self) -> RuleSummary {
        let state = self.0.state.read();
        let rules = state.list.rules();
        RuleSummary {
            rules: rules.without_deletes(),
            delete_mark: rules.recent_deletes.as_ref().map_or(0, RecentDeletes::mark),
        }
    }

    /// Whether any of the group's recent deletes had the multihash of `key`.
    pub(crate) fn was_recently_deleted(&self, key: &Key) -> bool {
        self.0.state.read().list.rules().recent_deletes.as_ref().is_some_and(|deletes| deletes.has_since(0, key))
    }

    /// The encoded log position of the last commit.
    pub(crate) fn position(&self) -> Option<Vec<u8>> {
        self.0.state.read().list.rows.position().map(<[u8]>::to_vec)
    }

    /// The list's table, for calls that take too long for any lock. It keeps the table open, so drop it soon.
    pub(crate) fn table(&self) -> TableHandle {
        self.0.state.read().list.rows.handle()
    }

    /// Recomputes whether the table's volume is full, from the last measurement. Returns whether the current write
    /// buffer has changes.
    pub(crate) fn check_space(&self) -> bool {
        let rows = &self.0.state.read().list.rows;
        rows.check_space();
        rows.recent_rows() > 0
    }
}

pub(crate) struct RuleSummary {
    /// The list's rules, without the recent deletes.
    pub(crate) rules: ListRules,
    /// The sequence number that the group's next delete will get; 0 until the group has begun to record its deletes.
    pub(crate) delete_mark: u64,
}

fn io_error<B: BlockStoreBackend>(StoreError { key, fault, .. }: StoreError) -> Option<io::Error> {
    Some(io::Error::new(fault.kind, format!("block {}: {}", B::parse(&key).ok()?, fault.text)))
}
