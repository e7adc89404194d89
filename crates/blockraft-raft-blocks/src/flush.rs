//! Makes the store durable, and then the list on disk.
//!
//! The repairer flushes in the background, so that commands and reads continue. It does so often, because one large flush would
//! stall the syncs of the log.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_raft::{BackgroundSync, Database, RequestTable};

use crate::backend::Backend;
use crate::index::Index;
use crate::replica::{Replica, needs_restart};
use crate::rows::Set;

impl<B: Backend> Replica<B> {
    /// Makes all earlier writes and the sealed rows durable. The caller must not hold `writes`.
    pub(crate) fn flush(&self) -> io::Result<()> {
        let _one_at_a_time = self.flushing.lock();
        let mut index = self.index.write();
        (index.unflushed.bytes, index.unflushed.blocks) = (0, 0);
        let (repairs, save_rows) = (index.unflushed.repairs, index.rows.saving());
        drop(index);
        if self.is_durable {
            self.write(self.store.flush())?;
        }
        // A concurrent write may have received the error of the sync.
        drop(self.writes.lock());
        self.check_failure()?;
        let layers = save_rows()?;
        let mut index = self.index.write();
        index.rows.forget(layers);
        index.unflushed.repairs -= repairs;
        Ok(())
    }

    /// As [`flush`](Self::flush), for a state after which the log is dropped. It fails while a put waits for space.
    pub(crate) fn flush_all(&self) -> io::Result<()> {
        self.put_unstored(&self.writes.lock())?;
        if self.is_durable && !self.index.read().unstored().is_empty() {
            return Err(self.full_error());
        }
        self.flush()
    }

    fn full_error(&self) -> io::Error {
        let cause = self.store_error().map(|error| format!(": {error}")).unwrap_or_default();
        let text = format!("the block store is full, so only the log has some blocks{cause}");
        io::Error::new(io::ErrorKind::StorageFull, text)
    }

    /// Slows commands down while a flush is running and the table lags.
    pub(crate) fn pace(&self, commands: usize) {
        let pause = backpressure(self.index.read().rows.sealed_layers(), commands);
        if !pause.is_zero() {
            drop(self.flushing.try_lock_for(pause));
        }
    }

    /// Starts a flush if enough has been written. Waits for it only without a repairer, or to limit the rows in memory.
    pub(crate) fn flush_if_due(&self) -> io::Result<()> {
        let mut index = self.index.write();
        if !index.has_uncommitted && index.layer_rows_max <= index.rows.recent_rows() {
            index.seal()?;
        }
        if !self.is_durable || !is_flush_due(&index) {
            return Ok(());
        }
        let must_wait = index.queue.has_threads.is_none() || SEALED_LAYERS_MAX < index.rows.sealed_layers();
        drop(index);
        self.flush_wanted.notify_one();
        if must_wait { self.flush() } else { Ok(()) }
    }
}

pub(crate) fn is_flush_due(index: &Index) -> bool {
    UNFLUSHED_BYTES_MAX <= index.unflushed.bytes
        || UNFLUSHED_BLOCKS_MAX <= index.unflushed.blocks.max(index.unflushed.repairs as usize)
        || 0 < index.rows.sealed_layers()
}

/// How long `commands` wait for a table that lags by `layers`. The pause grows until commands arrive no faster than the table
/// takes them, so that none has to wait for a whole flush, and reads pass in between.
pub(crate) fn backpressure(layers: usize, commands: usize) -> Duration {
    let steps = layers.saturating_sub(1).min(SEALED_LAYERS_MAX) as u32;
    let each = if steps == 0 { Duration::ZERO } else { FIRST_PAUSE * 3_u32.pow(steps - 1) };
    each.saturating_mul(u32::try_from(commands).unwrap_or(u32::MAX))
}

/// A handle that also serves as the member's database, if the list is on disk.
pub(crate) struct Handle<B>(pub(crate) Arc<Replica<B>>);

impl<B: Backend> Handle<B> {
    pub(crate) fn database(&mut self) -> Option<&mut dyn Database> {
        self.0.is_database.store(true, Ordering::Relaxed);
        let has_table = self.0.index.read().rows.has_table();
        if has_table { Some(self) } else { None }
    }
}

impl<B> core::ops::Deref for Handle<B> {
    type Target = Arc<Replica<B>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<B: Backend> Database for Handle<B> {
    fn position(&mut self) -> io::Result<Option<Vec<u8>>> {
        let rows = &self.index.read().rows;
        if rows.position.is_none() && 0 < rows.count(Set::Listed) {
            return Err(io::Error::other("the block list is left from another member: delete it, and keep the store"));
        }
        Ok(rows.position.clone())
    }

    fn commit(&mut self, position: &[u8]) -> io::Result<()> {
        let mut index = self.index.write();
        index.rows.check().map_err(needs_restart)?;
        (index.rows.position, index.has_uncommitted) = (Some(position.to_vec()), false);
        drop(index);
        self.flush_if_due().map_err(needs_restart)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.put_unstored(&self.writes.lock())?;
        let is_sealed = self.index.write().seal()?;
        if is_sealed { self.flush() } else { Err(self.full_error()) }
    }

    fn background_sync(&mut self) -> Option<BackgroundSync> {
        let (is_sealed, replica) = (self.index.write().seal(), Arc::clone(&self.0));
        Some(Box::new(move || replica.flush().and(is_sealed).map_err(needs_restart)))
    }

    fn request_table(&mut self) -> Option<&mut dyn RequestTable> {
        Some(self)
    }
}

impl<B: Backend> RequestTable for Handle<B> {
    fn load(&mut self) -> io::Result<Vec<(u64, Vec<u8>)>> {
        self.index.read().rows.requests()
    }

    fn store(&mut self, key: u64, record: Option<&[u8]>) -> io::Result<()> {
        let mut index = self.index.write();
        index.has_uncommitted = true;
        index.rows.set_request(key, record);
        Ok(())
    }
}

/// A single large flush before a snapshot would hold up the syncs of the log, and so cause elections.
const UNFLUSHED_BYTES_MAX: usize = 8 << 20;
const UNFLUSHED_BLOCKS_MAX: usize = 8_192;

/// Further commands wait for the table.
const SEALED_LAYERS_MAX: usize = 5;
/// For each command.
const FIRST_PAUSE: Duration = Duration::from_micros(50);
