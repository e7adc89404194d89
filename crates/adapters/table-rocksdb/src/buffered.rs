//! A table that gathers small batches in memory, and writes them to RocksDB as one sorted batch.
//!
//! RocksDB's memtable is a skip list. The keys of blocks are random, so each insertion misses the processor's caches
//! many times. Thousands of sorted keys share most of these misses.

use core::panic::{RefUnwindSafe, UnwindSafe};
use std::fmt;
use std::sync::Arc;

use blockraft_table::table::{FlushError, ReadError, WriteError};
use blockraft_table::{Table, TableDiskSpace, View, WriteBatch};
use parking_lot::{Mutex, RwLock};

use crate::buffer::{BufferedValue, WriteBuffer};
use crate::buffered_view::BufferedView;
use crate::table::RocksTable;
use crate::worker::WriterThread;

/// A [`Table`] with a write-behind buffer. Reads see the buffered changes.
///
/// The thread `table-write` writes a full buffer to the underlying table while the next buffer fills. A later write or
/// flush reports the thread's error, and from then on every write fails. Flushing or dropping the table writes out all
/// buffered changes. So does a batch that removes a range or is as large as a buffer; that batch then goes straight to
/// the underlying table.
pub struct BufferedTable<T: Table = RocksTable> {
    shared: Arc<SharedBufferedTable<T>>,
    /// The state of the background writer. Every write holds this lock, so writes are serialized.
    writing: Mutex<WriterState>,
    bytes_max: usize,
}

#[derive(Default)]
struct WriterState {
    /// The thread that writes the full buffer to the table. Started when the first buffer is full.
    worker: Option<WriterThread>,
    has_failed: bool,
}

/// A function that writes changes to a table of type `T` as one batch, and takes their keys and values by reference.
type WriteBorrowed<T> = fn(&T, &[(&[u8], BufferedValue<'_>)]) -> Result<(), WriteError>;

struct SharedBufferedTable<T> {
    table: T,
    write: WriteBorrowed<T>,
    buffers: RwLock<WriteBufferPair>,
}

#[derive(Default)]
struct WriteBufferPair {
    filling: Arc<RwLock<WriteBuffer>>,
    /// The previous buffer, kept until its changes have been written to the table. It stays if that write fails.
    full: Option<Arc<RwLock<WriteBuffer>>>,
}

// A panic in the wrapped table leaves the write buffers unchanged, so they may be used after a caught panic.
impl<T: Table + RefUnwindSafe> UnwindSafe for BufferedTable<T> {}
impl<T: Table + RefUnwindSafe> RefUnwindSafe for BufferedTable<T> {}

impl BufferedTable {
    /// Buffers the writes to `table`, which must have no other writer.
    ///
    /// A buffer is full once it holds `bytes_max` bytes (capped at 64 MiB), and its last batch may add as much again.
    /// With its indexes, a full buffer takes up to about three times these bytes. There are two buffers, and an open
    /// view may keep two earlier ones.
    ///
    /// After many writes, a Bloom filter serves most lookups of absent keys. The filter takes one to two bytes per key
    /// of the table, and between 4 and 128 times `bytes_max`. A larger table has no filter. The earlier filter stays
    /// while its successor is built, and for open views.
    #[must_use]
    pub fn new(table: RocksTable, bytes_max: usize) -> Self {
        let bytes = bytes_max.min(BYTES_MAX);
        Self::over(table.filtered(4 * bytes..=bytes.saturating_mul(128)), RocksTable::write_borrowed, bytes_max)
    }
}

impl<T: Table> BufferedTable<T> {
    fn over(table: T, write: WriteBorrowed<T>, bytes_max: usize) -> Self {
        let shared = Arc::new(SharedBufferedTable { table, write, buffers: RwLock::default() });
        Self { shared, writing: Mutex::default(), bytes_max: bytes_max.min(BYTES_MAX) }
    }

    /// Runs `write` under the write lock, unless an earlier write has failed.
    fn guarded(
        &self,
        write: impl FnOnce(&mut Option<WriterThread>) -> Result<(), WriteError>,
    ) -> Result<(), WriteError> {
        let mut writing = self.writing.lock();
        if writing.has_failed {
            return Err(WriteError { source: "an earlier write to the table failed".into() });
        }
        // Set `has_failed` before the write and clear it on success, so that a panic counts as a failure and `drop`
        // doesn't repeat the write.
        writing.has_failed = true;
        write(&mut writing.worker).inspect(|()| writing.has_failed = false)
    }

    fn add(&self, worker: &mut Option<WriterThread>, batch: WriteBatch) -> Result<(), WriteError> {
        let bytes: Option<usize> = batch.changes.iter().map(WriteBuffer::bytes_of).sum();
        if bytes.is_none_or(|bytes| bytes >= self.bytes_max) {
            self.pass_all_on(worker)?;
            return self.shared.table.write(batch);
        }
        worker.as_mut().map_or(Ok(()), WriterThread::check)?;
        if self.is_full() {
            self.rotate(worker)?;
            if worker.is_none() {
                let shared = Arc::clone(&self.shared);
                *worker = WriterThread::start(move || shared.pass_on());
            }
            // Write the full buffer in the background. If no thread could be started, the next `rotate` writes it
            // instead.
            worker.iter_mut().for_each(WriterThread::run);
        }
        self.shared.buffers.read().filling.write().add(&batch.changes);
        Ok(())
    }

    /// Waits until the full buffer has been written to the table, and then makes the filling buffer the full one.
    fn rotate(&self, worker: &mut Option<WriterThread>) -> Result<(), WriteError> {
        worker.as_mut().map_or(Ok(()), WriterThread::wait)?;
        self.shared.pass_on()?;
        let filling = Arc::clone(&self.shared.buffers.read().filling);
        if filling.read().version() != 0 {
            let next = Arc::new(RwLock::new(filling.read().successor()));
            *self.shared.buffers.write() = WriteBufferPair { filling: next, full: Some(filling) };
        }
        Ok(())
    }

    fn pass_all_on(&self, worker: &mut Option<WriterThread>) -> Result<(), WriteError> {
        self.rotate(worker)?;
        self.shared.pass_on()
    }

    fn is_full(&self) -> bool {
        self.bytes_max <= self.shared.buffers.read().filling.read().bytes()
    }
}

impl<T: Table> SharedBufferedTable<T> {
    /// Writes the buffer that has filled up, if there is one, to the wrapped table, and then discards that buffer.
    fn pass_on(&self) -> Result<(), WriteError> {
        let Some(full) = self.buffers.read().full.clone() else { return Ok(()) };
        // Holding the buffer's read lock while writing it to the table blocks nobody: a full buffer is never modified.
        (self.write)(&self.table, &full.read().sorted())?;
        self.buffers.write().full = None;
        Ok(())
    }
}

impl<T: Table> Table for BufferedTable<T> {
    fn view(&self) -> Box<dyn View + '_> {
        // Lock the buffers, so that they are neither swapped nor written to while the view is built. The wrapped
        // table's view may already include the full buffer's changes, which is harmless. It can't be newer than the
        // buffers, because a batch bypasses them only while both are empty.
        let buffers = self.shared.buffers.read();
        let filling = buffers.filling.read();
        let mut view = self.shared.table.view();
        if let Some(full) = &buffers.full {
            view = BufferedView::over(view, full, full.read().version());
        }
        BufferedView::over(view, &buffers.filling, filling.version())
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        let buffers = self.shared.buffers.read();
        let changed = buffers.filling.read().copy(usize::MAX, key);
        let changed = changed.or_else(|| buffers.full.as_ref()?.read().copy(usize::MAX, key));
        drop(buffers);
        changed.map_or_else(|| self.shared.table.get(key), Ok)
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.guarded(|worker| self.add(worker, batch))
    }

    fn has_memory_capacity(&self) -> bool {
        let is_read = self.shared.buffers.read().filling.is_locked();
        !is_read && !self.writing.is_locked() && !self.is_full()
    }

    fn space(&self) -> Option<TableDiskSpace> {
        self.shared.table.space()
    }

    fn count_reusable_space(&self) {
        self.shared.table.count_reusable_space();
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.guarded(|worker| self.pass_all_on(worker)).map_err(|WriteError { source }| FlushError { source })?;
        self.shared.table.flush()
    }
}

impl<T: Table> Drop for BufferedTable<T> {
    fn drop(&mut self) {
        // Write out the buffers, but ignore an error: only a flush promises durability.
        let _ = self.guarded(|worker| self.pass_all_on(worker));
    }
}

impl<T: Table> fmt::Debug for BufferedTable<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.shared.table.fmt(f)
    }
}

/// Upper limit for the configured buffer size, so that offsets into a buffer fit in 32 bits.
const BYTES_MAX: usize = 64 << 20;

#[cfg(test)]
mod tests;
