//! The state machine's handle to its `BlockStoreReplica`. It also serves as the member's `Database` if the block list
//! is on disk.

use core::sync::atomic::Ordering;
use std::io;
use std::sync::Arc;

use blockraft_raft::internal::BackgroundSync;
use blockraft_raft::{Database, RequestTable};

use crate::backend::BlockStoreBackend;
use crate::owner::scans::PairSource;
use crate::owner::{ListChange, SealMoment};
use crate::replica::{BlockStoreReplica, needs_restart};
use crate::rows::map::RowRange;
use crate::rows::records::scan;

pub(crate) struct DatabaseHandle<B: BlockStoreBackend>(pub(crate) Arc<BlockStoreReplica<B>>);

impl<B: BlockStoreBackend> DatabaseHandle<B> {
    pub(crate) fn database(&mut self) -> Option<&mut dyn Database> {
        self.is_database.store(true, Ordering::Relaxed);
        if self.owner.has_table { Some(self) } else { None }
    }
}

impl<B: BlockStoreBackend> core::ops::Deref for DatabaseHandle<B> {
    type Target = Arc<BlockStoreReplica<B>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<B: BlockStoreBackend> Drop for DatabaseHandle<B> {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl<B: BlockStoreBackend> Database for DatabaseHandle<B> {
    fn position(&mut self) -> io::Result<Option<Vec<u8>>> {
        let position = self.view().position();
        let has_entries = !self.owner.pairs(PairSource::Current(RowRange::Entries), &[], 1)?.pairs.is_empty();
        if position.is_none() && (self.count() > 0 || has_entries) {
            return Err(io::Error::other(
                "the block list belongs to another member: delete the list, and keep the store",
            ));
        }
        Ok(position)
    }

    fn commit(&mut self, position: &[u8]) -> io::Result<()> {
        self.owner.change_list(ListChange::Commit(position)).map_err(needs_restart)?;
        self.flush_if_due(SealMoment::BetweenTransactions).map_err(needs_restart)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.owner.change_list(ListChange::Seal)?;
        self.offload(BlockStoreReplica::flush)
    }

    fn background_sync(&mut self) -> Option<BackgroundSync> {
        let sealed = self.owner.change_list(ListChange::Seal);
        let replica = Arc::clone(&self.0);
        Some(Box::new(move || {
            sealed.and_then(|()| replica.offload(BlockStoreReplica::flush)).map(|()| true).map_err(needs_restart)
        }))
    }

    fn is_block_list(&mut self) -> bool {
        true
    }

    fn request_table(&mut self) -> Option<&mut dyn RequestTable> {
        Some(self)
    }
}

impl<B: BlockStoreBackend> RequestTable for DatabaseHandle<B> {
    fn load(&mut self) -> io::Result<Vec<(u64, Vec<u8>)>> {
        let page = |first: &[u8], limit| self.owner.pairs(PairSource::Current(RowRange::Requests), first, limit);
        let records = scan(Vec::new(), page).collect::<io::Result<Vec<_>>>()?;
        let numbered = |(number, record): (Vec<u8>, _)| Some((u64::from_be_bytes(number.try_into().ok()?), record));
        Ok(records.into_iter().filter_map(numbered).collect())
    }

    fn store(&mut self, key: u64, record: Option<&[u8]>) -> io::Result<()> {
        self.owner.change_list(ListChange::SetRequest(&key.to_be_bytes(), record.map(<[u8]>::to_vec)))
    }
}
