//! Changes the records within one command.
//!
//! A transaction has no rollback, so each change checks everything before its first write. A record that can't be read is left as
//! it is, and so is whatever it refers to.

mod contents;
mod leases;
mod names;

use blockraft_raft_blocks::Transaction;

use crate::records::{Record, UsageRecord};

pub(crate) struct BlobEditor<'t, 'a> {
    transaction: &'t mut Transaction<'a>,
    usage: UsageChange,
    /// How many more pages this command may free.
    pages_left: u64,
}

#[derive(Default, PartialEq)]
struct UsageChange {
    blobs: i64,
    chunks: i64,
    chunk_bytes: i64,
}

impl<'t, 'a> BlobEditor<'t, 'a> {
    pub(crate) fn run<T>(transaction: &'t mut Transaction<'a>, edit: impl FnOnce(&mut Self) -> T) -> T {
        let mut editor = Self { transaction, usage: UsageChange::default(), pages_left: FREED_PAGES_MAX };
        let result = edit(&mut editor);
        editor.save_usage();
        result
    }

    fn save_usage(&mut self) {
        if self.usage == UsageChange::default() {
            return;
        }
        let Ok(usage) = UsageRecord::load(self.transaction, []).map(Option::unwrap_or_default) else { return };
        let usage = UsageRecord {
            blobs: usage.blobs.saturating_add_signed(self.usage.blobs),
            chunks: usage.chunks.saturating_add_signed(self.usage.chunks),
            chunk_bytes: usage.chunk_bytes.saturating_add_signed(self.usage.chunk_bytes),
        };
        self.save([], &usage);
    }

    fn save<R: Record>(&mut self, id: impl AsRef<[u8]>, record: &R) {
        self.transaction.insert(R::key(id.as_ref()), record.encode());
    }

    fn remove<R: Record>(&mut self, id: impl AsRef<[u8]>) {
        self.transaction.remove(R::key(id.as_ref()));
    }
}

/// 256 chunks. All members must use the same number.
const FREED_PAGES_MAX: u64 = 32;
