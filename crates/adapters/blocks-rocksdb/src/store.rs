//! `RocksStore`, the public asynchronous wrapper around the blocking RocksDB database.

use core::panic::{RefUnwindSafe, UnwindSafe};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};
use std::thread::{self, JoinHandle};

use async_trait::async_trait;
use blockraft_blocks::{Block, BlockStore, DeleteOutcome, Lookup, Multihash, Page, PutOutcome, ReadError, WriteError};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Semaphore, oneshot};

use crate::database::{BlockDatabase, OpenError, WriteOperation, WriteOutcome, check};
use crate::reclaimer;
use crate::writer::{self, WriterRequest};

/// A block store with a RocksDB database of its own. See the crate page.
#[derive(Debug)]
pub struct RocksStore {
    /// The database, or `None` once the store is closed. The worker threads keep a strong reference only while they
    /// serve a call.
    database: RwLock<Option<Arc<BlockDatabase>>>,
    writes: Mutex<Option<Sender<WriterRequest>>>,
    reads: Mutex<Option<Sender<ReadJob>>>,
    queue: Arc<Semaphore>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    reclaimer: Mutex<Option<JoinHandle<()>>>,
}

// Every update leaves the store's internal state consistent, so the store may be used after a caught panic.
impl UnwindSafe for RocksStore {}
impl RefUnwindSafe for RocksStore {}

struct ReadJob {
    multihashes: Vec<Multihash>,
    reply: oneshot::Sender<Result<Vec<Lookup>, ReadError>>,
}

impl RocksStore {
    /// Opens the store in a directory, or creates a new store there.
    ///
    /// # Errors
    ///
    /// [`OpenError`].
    pub fn open(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        Self::open_reclaiming(path.as_ref(), GARBAGE_BYTES_MIN)
    }

    /// Like `open`, but reclaims space once there are `garbage_bytes_min` bytes of garbage.
    pub(crate) fn open_reclaiming(path: &Path, garbage_bytes_min: u64) -> Result<Self, OpenError> {
        let database = Arc::new(BlockDatabase::open(path, garbage_bytes_min)?);
        let (deleted, to_reclaim) = mpsc::sync_channel(1);
        let (writes, to_write) = mpsc::channel();
        let (reads, to_read) = mpsc::channel::<ReadJob>();
        let spawn = |name: &str, body: Box<dyn FnOnce() + Send>| {
            thread::Builder::new().name(name.to_owned()).spawn(body).map_err(OpenError::Thread)
        };
        let writing = Arc::downgrade(&database);
        let reading = Arc::downgrade(&database);
        let reclaiming = Arc::downgrade(&database);
        let reclaimer = spawn("blocks-rocksdb-reclaim", Box::new(move || reclaimer::run(&reclaiming, &to_reclaim)))?;
        let threads = vec![
            spawn("blocks-rocksdb-write", Box::new(move || writer::run(&writing, &to_write, &deleted)))?,
            spawn(
                "blocks-rocksdb-read",
                Box::new(move || {
                    while let Ok(job) = to_read.recv() {
                        let Some(database) = reading.upgrade() else { return };
                        let lookups = job.multihashes.iter().map(|multihash| database.get(multihash)).collect();
                        let _ = job.reply.send(read(lookups));
                    }
                }),
            )?,
        ];
        Ok(Self {
            database: RwLock::new(Some(database)),
            writes: Mutex::new(Some(writes)),
            reads: Mutex::new(Some(reads)),
            queue: Arc::new(Semaphore::new(QUEUE_BYTES_MAX as usize)),
            threads: Mutex::new(threads),
            reclaimer: Mutex::new(Some(reclaimer)),
        })
    }

    fn send(&self, request: WriterRequest) -> Result<(), WriteError> {
        let writes = self.writes.lock();
        writes.as_ref().and_then(|writes| writes.send(request).ok()).ok_or(WriteError::Closed)
    }

    /// Sends writes to the writer thread, as many at a time as fit in the queue, and waits for all results.
    async fn write(&self, writes: Vec<WriteOperation>) -> Result<Vec<WriteOutcome>, WriteError> {
        let mut responses = Vec::new();
        let mut writes = writes.into_iter().peekable();
        while writes.peek().is_some() {
            let mut chunk = Vec::new();
            let mut bytes = 0;
            let fits = |chunk: &[WriteOperation], bytes: u32, write: &WriteOperation| {
                chunk.is_empty() || bytes.saturating_add(queue_bytes(write)) <= CHUNK_BYTES_MAX
            };
            while let Some(write) = writes.next_if(|write| fits(&chunk, bytes, write)) {
                bytes += queue_bytes(&write);
                chunk.push(write);
            }
            let permit = self.queue.clone().acquire_many_owned(bytes.min(QUEUE_BYTES_MAX)).await;
            let permit = permit.map_err(|_| WriteError::Closed)?;
            let (reply, response) = oneshot::channel();
            self.send(WriterRequest::Write { writes: chunk, permit, reply })?;
            responses.push(response);
        }
        let mut written = Vec::new();
        let mut failure = None;
        for response in responses {
            match response.await.map_err(|_| WriteError::Closed).flatten() {
                Ok(some) => written.extend(some),
                // Remember the first error but keep waiting for the other chunks, so that none of this call's writes
                // happens after it returns.
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        failure.map_or(Ok(written), Err)
    }

    fn with_database<T>(&self, ask: impl FnOnce(&BlockDatabase) -> Result<T, rocksdb::Error>) -> Result<T, ReadError> {
        let database = self.database.read();
        read(ask(database.as_ref().ok_or(ReadError::Closed)?))
    }

    /// Stops the threads and closes the database.
    fn stop(&self) {
        drop(self.writes.lock().take());
        drop(self.reads.lock().take());
        let threads = std::mem::take(&mut *self.threads.lock());
        for thread in threads {
            // Ignore a thread's panic: callers that were waiting for the thread get errors from its closed channels.
            let _ = thread.join();
        }
        // The writer thread has exited, so RocksDB's running compactions can be cancelled.
        if let Some(database) = &*self.database.read() {
            database.end_compactions();
        }
        if let Some(reclaimer) = self.reclaimer.lock().take() {
            let _ = reclaimer.join();
        }
        drop(self.database.write().take());
    }
}

#[async_trait]
impl BlockStore for RocksStore {
    async fn put_many(&self, blocks: &[Block]) -> Result<Vec<PutOutcome>, WriteError> {
        check(blocks)?;
        let written = self.write(blocks.iter().cloned().map(WriteOperation::Put).collect()).await?;
        let outcome = |written| match written {
            WriteOutcome::Put(outcome) => Some(outcome),
            WriteOutcome::Deleted(_) => None,
        };
        Ok(written.into_iter().filter_map(outcome).collect())
    }

    async fn get_many(&self, multihashes: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        let (reply, response) = oneshot::channel();
        let job = ReadJob { multihashes: multihashes.to_vec(), reply };
        {
            let reads = self.reads.lock();
            reads.as_ref().and_then(|reads| reads.send(job).ok()).ok_or(ReadError::Closed)?;
        }
        response.await.map_err(|_| ReadError::Closed)?
    }

    async fn stat_many(&self, multihashes: &[Multihash]) -> Result<Vec<Option<u32>>, ReadError> {
        self.with_database(|database| multihashes.iter().map(|multihash| database.stat(multihash)).collect())
    }

    async fn delete_many(&self, multihashes: &[Multihash]) -> Result<Vec<DeleteOutcome>, WriteError> {
        let written = self.write(multihashes.iter().copied().map(WriteOperation::Delete).collect()).await?;
        let outcome = |written| match written {
            WriteOutcome::Deleted(outcome) => Some(outcome),
            WriteOutcome::Put(_) => None,
        };
        Ok(written.into_iter().filter_map(outcome).collect())
    }

    async fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, ReadError> {
        self.with_database(|database| database.list(after, limit))
    }

    async fn count(&self) -> Result<u64, ReadError> {
        self.with_database(BlockDatabase::count)
    }

    async fn flush(&self) -> Result<(), WriteError> {
        let (reply, response) = oneshot::channel();
        self.send(WriterRequest::Flush { reply })?;
        response.await.map_err(|_| WriteError::Closed)?
    }

    async fn close(&self) -> Result<(), WriteError> {
        let flushed = match self.flush().await {
            Err(WriteError::Closed) => Ok(()),
            flushed => flushed,
        };
        self.stop();
        flushed
    }
}

impl Drop for RocksStore {
    fn drop(&mut self) {
        self.stop();
    }
}

fn read<T>(response: Result<T, rocksdb::Error>) -> Result<T, ReadError> {
    response.map_err(|error| ReadError::Failed { attempt: "read blocks".to_owned(), source: Arc::new(error) })
}

/// Returns the number of bytes that `write` counts towards the write queue's limit.
fn queue_bytes(write: &WriteOperation) -> u32 {
    let body = match write {
        WriteOperation::Put(block) => block.bytes().len(),
        WriteOperation::Delete(_) => 0,
    };
    WRITE_OVERHEAD_BYTES + u32::try_from(body).unwrap_or(u32::MAX / 2)
}

/// The capacity of the write queue in bytes. Callers wait while the queue is full.
const QUEUE_BYTES_MAX: u32 = 64 << 20;
/// The approximate maximum size of one request to the writer thread. Larger calls are split into several requests.
const CHUNK_BYTES_MAX: u32 = 4 << 20;
/// The minimum total size of deleted blocks, in bytes, for which a compaction is run to reclaim disk space.
const GARBAGE_BYTES_MIN: u64 = 64 << 20;
const WRITE_OVERHEAD_BYTES: u32 = 256;
