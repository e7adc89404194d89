//! The asynchronous store around [`Segments`], with its writer and reader threads.

use core::panic::{RefUnwindSafe, UnwindSafe};
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};
use std::thread::{self, JoinHandle};

use async_trait::async_trait;
use blockraft_blocks::{
    Block, BlockStore, DeleteOutcome, HashCode, Lookup, Multihash, Page, PutOutcome, ReadError, VouchedBlock,
    VouchedStore, WriteError,
};
use blockraft_table::Table;
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Semaphore, mpsc as bounded, oneshot};

use crate::active::segment_of;
use crate::disk::{DirectoryDisk, Disk};
use crate::options::{InvalidOption, OpenFileLimits, Options};
use crate::read_threads::{READ_THREADS_MAX, READ_THREADS_MIN, ReadJob, ReadThreads};
use crate::reader::SegmentReader;
use crate::rebuilder::{IndexRebuilder, SegmentReaderSlot};
use crate::recovery::OpenError;
use crate::recovery_report::RecoveryReport;
use crate::segments::{Segments, VouchedWrite, Written};
use crate::size_limit::StoreSizeLimit;
use crate::status::Status;
use crate::table::directory::IndexDirectory;
use crate::table::engine::IndexEngine;
use crate::writer::{ReplySender, WriterRequest, WriterThread};

/// Blocks in append-only segment files.
///
/// See the crate page for the design, and [`BlockStore`] for the guarantees.
#[derive(Debug)]
pub struct SegmentStore {
    requests: Mutex<Sender<WriterRequest>>,
    /// The reader and its job queue, or `None` once the store is closed. The lock is held for at most the duration of
    /// an index lookup.
    reads: RwLock<Option<ReadPool>>,
    queue: Arc<Semaphore>,
    status: Arc<Mutex<Status>>,
    recovered: RecoveryReport,
    reserve_bytes: u64,
    can_rebuild: bool,
    /// The writer thread and the first reader thread, which waits for the other readers.
    threads: Mutex<Vec<JoinHandle<()>>>,
}

// Every update leaves the store's internal state consistent, so the store may be used after a caught panic.
impl UnwindSafe for SegmentStore {}
impl RefUnwindSafe for SegmentStore {}

#[derive(Debug)]
struct ReadPool {
    reader: SegmentReaderSlot,
    jobs: bounded::Sender<ReadJob>,
}

impl SegmentStore {
    /// Opens the store in a directory, or creates one.
    ///
    /// The directory holds the segments and a lock file, and its subdirectory `index` holds the index. Opening reads
    /// the records that the index lacks: few after a clean close, at most a segment after a crash, and the footers of
    /// all segments if the index is gone. The RocksDB index of an IPFS node or of release 0.7.0 is replaced.
    ///
    /// # Errors
    ///
    /// [`OpenError::Locked`] if the directory is open elsewhere, [`OpenError::Newer`] if newer software wrote to it,
    /// [`OpenError::Failed`] with the system's error.
    pub fn open(path: impl AsRef<Path>, options: Options) -> Result<Self, OpenError> {
        Self::open_bounded(path, options, OpenFileLimits::default())
    }

    /// As [`open`](Self::open), with the given limit on open files.
    ///
    /// # Errors
    ///
    /// As [`open`](Self::open).
    pub fn open_bounded(path: impl AsRef<Path>, options: Options, files: OpenFileLimits) -> Result<Self, OpenError> {
        Self::open_with_engine(path.as_ref(), options, files, IndexEngine::LSM)
    }

    /// As [`open_bounded`](Self::open_bounded), with the index in `engine`.
    #[doc(hidden)]
    pub fn open_with_engine(
        path: &Path,
        options: Options,
        files: OpenFileLimits,
        engine: IndexEngine,
    ) -> Result<Self, OpenError> {
        let failed = |attempt: &str, source: io::Error| OpenError::Failed {
            attempt: format!("{attempt} {}", path.display()),
            source,
        };
        let disk = DirectoryDisk::open(path).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => OpenError::Locked { path: path.display().to_string() },
            _ => failed("open the directory", error),
        })?;
        let rebuilder = IndexRebuilder::new(Arc::new(disk), IndexDirectory::of_store(path, engine), options, files);
        Self::run(rebuilder.open()?, Some(rebuilder))
    }

    /// Opens the existing store in a directory, and never creates one.
    ///
    /// A directory that was emptied, or whose disk isn't mounted, is then an error instead of a new store without the
    /// expected blocks.
    ///
    /// # Errors
    ///
    /// [`OpenError::Missing`] if the directory has no segment, else as [`open`](Self::open).
    pub fn open_existing(path: impl AsRef<Path>, options: Options) -> Result<Self, OpenError> {
        Self::open_existing_bounded(path, options, OpenFileLimits::default())
    }

    /// As [`open_existing`](Self::open_existing), with the given limit on open files.
    ///
    /// # Errors
    ///
    /// As [`open_existing`](Self::open_existing).
    pub fn open_existing_bounded(
        path: impl AsRef<Path>,
        options: Options,
        files: OpenFileLimits,
    ) -> Result<Self, OpenError> {
        Self::open_existing_with_engine(path.as_ref(), options, files, IndexEngine::LSM)
    }

    /// As [`open_existing_bounded`](Self::open_existing_bounded), with the index in `engine`.
    #[doc(hidden)]
    pub fn open_existing_with_engine(
        path: &Path,
        options: Options,
        files: OpenFileLimits,
        engine: IndexEngine,
    ) -> Result<Self, OpenError> {
        let listed = has_segments(path);
        let attempt = || format!("list {}", path.display());
        if !listed.map_err(|source| OpenError::Failed { attempt: attempt(), source })? {
            return Err(OpenError::Missing { path: path.display().to_string() });
        }
        Self::open_with_engine(path, options, files, engine)
    }

    /// Opens the store on the given `Disk` implementation, with its index in `table`.
    ///
    /// # Errors
    ///
    /// [`OpenError`].
    pub fn open_on(disk: Arc<dyn Disk>, table: Arc<dyn Table>, options: Options) -> Result<Self, OpenError> {
        Self::run(Segments::open(disk, table, options)?, None)
    }

    /// Starts the threads of a store.
    pub(crate) fn run(segments: Segments, rebuilder: Option<IndexRebuilder>) -> Result<Self, OpenError> {
        let can_rebuild = rebuilder.is_some();
        let reserve_bytes = segments.options.reserve_bytes;
        let reader = SegmentReaderSlot::new(segments.reader());
        let recovered = segments.recovered().clone();
        let status = Arc::new(Mutex::new(segments.status()));
        let (requests, received) = mpsc::channel();
        let writer = WriterThread::new(segments, reader.clone(), rebuilder, received, status.clone());
        let spawn = |name: String, body: Box<dyn FnOnce() + Send>| {
            let thread = thread::Builder::new().name(name.clone()).spawn(body);
            thread.map_err(|source| OpenError::Failed { attempt: format!("start thread {name}"), source })
        };
        let writer = spawn("blocks-write".to_owned(), Box::new(|| writer.run()))?;
        let (jobs, received) = bounded::channel(READ_JOBS_MAX);
        let readers = ReadThreads::new(reader.clone(), received);
        let readers = spawn("blocks-read-0".to_owned(), Box::new(|| readers.run()))?;
        Ok(Self {
            requests: Mutex::new(requests),
            reads: RwLock::new(Some(ReadPool { reader, jobs })),
            queue: Arc::new(Semaphore::new(QUEUE_BYTES_MAX as usize)),
            status,
            recovered,
            reserve_bytes,
            can_rebuild,
            threads: Mutex::new(vec![writer, readers]),
        })
    }

    /// What recovery found when the store was opened, including any damage.
    #[must_use]
    pub fn recovered(&self) -> &RecoveryReport {
        &self.recovered
    }

    /// Counters and sizes, as of the last write.
    #[must_use]
    pub fn status(&self) -> Status {
        self.status.lock().clone()
    }

    /// Limits the disk space of the segment files, or removes the limit. The index doesn't count.
    ///
    /// The limit applies to all later writes, until the store is closed. It suits a cache whose oldest blocks are
    /// deleted first.
    ///
    /// - A put of a new block fails with [`WriteError::Full`] if the files would exceed 15/16 of the limit. A reserved
    ///   put may use the whole limit. Deletes and compaction are limited by the disk only.
    /// - If a put doesn't fit only because of dead records, it waits for a thorough compaction before it is refused.
    /// - New segments and extents take at most 1/32 of the limit.
    /// - Compaction waits until a segment has no live blocks, unless half of all record bytes are dead, or the files
    ///   exceed 7/8 of the limit.
    ///
    /// A block takes about 120 bytes more than its length, and so does its deletion for a while.
    ///
    /// # Errors
    ///
    /// [`InvalidOption`] if the limit is below 2 MiB.
    pub fn size_limit_bytes(&self, bytes: Option<u64>) -> Result<(), InvalidOption> {
        // Sending fails only if the store is closed, and then there are no more writes to limit.
        let _ = self.send(WriterRequest::SizeLimit(bytes.map(StoreSizeLimit::new).transpose()?));
        Ok(())
    }

    /// Compacts each segment with at least a tenth of dead space, the active segment included.
    ///
    /// Puts continue meanwhile.
    ///
    /// # Errors
    ///
    /// [`WriteError`] if a write or sync fails.
    pub async fn reclaim(&self) -> Result<(), WriteError> {
        self.ask(|reply| WriterRequest::Reclaim { reply }).await
    }

    /// The segments whose files were removed since the store was opened, newest first.
    ///
    /// A removed file can be read and written while it is open, so reads and writes don't notice the removal.
    ///
    /// # Errors
    ///
    /// [`ReadError`] if the directory can't be listed.
    pub async fn missing_segments(&self) -> Result<Vec<u64>, ReadError> {
        self.with_intact_index(|| self.read(|reply| ReadJob::Missing { reply })).await
    }

    /// Copies the blocks of a [missing](Self::missing_segments) segment, if its file is still open. Writes wait meanwhile.
    ///
    /// Blocks that can't be read count as damaged from then on. Without free space for the copies, the segment stays
    /// missing.
    ///
    /// # Errors
    ///
    /// [`WriteError`] if a write or sync fails.
    pub async fn rescue_segment(&self, segment: u64) -> Result<(), WriteError> {
        self.ask(|reply| WriterRequest::Rescue { segment, reply }).await
    }

    async fn ask(&self, request: impl FnOnce(ReplySender) -> WriterRequest) -> Result<(), WriteError> {
        let (reply, response) = oneshot::channel();
        self.send(request(reply))?;
        response.await.map_err(|_| WriteError::Closed)?
    }

    fn send(&self, request: WriterRequest) -> Result<(), WriteError> {
        let requests = self.requests.lock();
        requests.send(request).map_err(|_| WriteError::Closed)
    }

    /// Sends writes to the writer thread, as many at a time as fit in the queue, and waits for all of them.
    async fn write(&self, writes: impl ExactSizeIterator<Item = VouchedWrite>) -> Result<Vec<Written>, WriteError> {
        let mut responses = Vec::new();
        let mut writes = writes.peekable();
        while writes.peek().is_some() {
            let mut chunk = Vec::with_capacity(writes.len().min(USUAL_WRITES_MAX));
            let mut bytes = 0;
            while let Some(write) =
                writes.next_if(|write| chunk.is_empty() || bytes + queue_bytes(write) <= CHUNK_BYTES_MAX)
            {
                bytes += queue_bytes(&write);
                chunk.push(write);
            }
            let permit = self.queue.clone().acquire_many_owned(bytes.min(QUEUE_BYTES_MAX)).await;
            let permit = permit.map_err(|_| WriteError::Closed)?;
            let (reply, response) = oneshot::channel();
            self.send(WriterRequest::Write { writes: chunk, _permit: permit, reply })?;
            responses.push(response);
        }
        let mut written = Vec::new();
        let mut failure = None;
        for response in responses {
            match response.await.map_err(|_| WriteError::Closed).flatten() {
                Ok(some) => written.extend(some),
                // Remember the first error but keep waiting, so that none of this call's writes happens after it
                // returns.
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        failure.map_or(Ok(written), Err)
    }

    async fn put_as(
        &self,
        write: fn(VouchedBlock) -> VouchedWrite,
        blocks: &[VouchedBlock],
    ) -> Result<Vec<PutOutcome>, WriteError> {
        let written = self.write(blocks.iter().cloned().map(write)).await?;
        let outcome = |written| match written {
            Written::Created => Ok(PutOutcome::Created),
            Written::Full { free_bytes } => Err(WriteError::Full { free_bytes, reserve_bytes: self.reserve_bytes }),
            Written::BeyondSizeLimit { free_bytes, reserve_bytes } => {
                Err(WriteError::Full { free_bytes, reserve_bytes })
            }
            Written::TooManyFiles => Err(WriteError::TooManyFiles),
            Written::TooLarge(too_large) => Err(too_large.into()),
            Written::AlreadyPresent | Written::Deleted | Written::Absent => Ok(PutOutcome::AlreadyPresent),
        };
        written.into_iter().map(outcome).collect()
    }

    /// Runs `read`. If it fails, waits for the rebuild of a damaged index, and runs it once more.
    async fn with_intact_index<T, F: Future<Output = Result<T, ReadError>>>(
        &self,
        read: impl Fn() -> F,
    ) -> Result<T, ReadError> {
        match read().await {
            Err(ReadError::Failed { .. }) if self.can_rebuild => {}
            result => return result,
        }
        self.ask(|reply| WriterRequest::Rebuild { reply }).await.map_err(|_| ReadError::Closed)?;
        read().await
    }

    /// Runs `read` with the store's reader on the caller's thread, and retries it after an index rebuild if it fails.
    async fn with_reader<T>(&self, read: impl Fn(&SegmentReader) -> Result<T, ReadError>) -> Result<T, ReadError> {
        let once = || self.reads.read().as_ref().ok_or(ReadError::Closed)?.reader.with(&read);
        self.with_intact_index(|| core::future::ready(once())).await
    }

    /// Sends a read job to the reader threads, and waits for its result.
    async fn read<T>(
        &self,
        job: impl FnOnce(oneshot::Sender<Result<T, ReadError>>) -> ReadJob,
    ) -> Result<T, ReadError> {
        let (reply, response) = oneshot::channel();
        self.read_jobs()?.send(job(reply)).await.map_err(|_| ReadError::Closed)?;
        response.await.map_err(|_| ReadError::Closed)?
    }

    /// Reads many blocks in parallel, by splitting them into jobs for the reader threads.
    async fn read_many(&self, multihashes: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        let jobs = self.read_jobs()?;
        let mut responses = Vec::new();
        for some in multihashes.chunks(blocks_per_job(multihashes)) {
            let (reply, response) = oneshot::channel();
            let job = ReadJob::Hashed { multihashes: some.to_vec(), reply };
            jobs.send(job).await.map_err(|_| ReadError::Closed)?;
            responses.push(response);
        }
        drop(jobs);
        let mut lookups = Vec::with_capacity(multihashes.len());
        for response in responses {
            lookups.extend(response.await.map_err(|_| ReadError::Closed)??);
        }
        Ok(lookups)
    }

    fn read_jobs(&self) -> Result<bounded::Sender<ReadJob>, ReadError> {
        let reads = self.reads.read();
        Ok(reads.as_ref().ok_or(ReadError::Closed)?.jobs.clone())
    }

    /// Stops all threads, which closes all files.
    fn stop(&self) {
        let reads = self.reads.write().take();
        drop(reads);
        // Replace the sender with a disconnected one. Dropping the old sender closes the queue, which makes the writer
        // thread exit.
        *self.requests.lock() = mpsc::channel().0;
        // Hold the lock while joining the threads, so that a concurrent call to `stop` also waits until all of them
        // have exited.
        let mut threads = self.threads.lock();
        for thread in threads.drain(..) {
            // Ignore a thread's panic: callers that were waiting for the thread get errors from its closed channels.
            let _ = thread.join();
        }
    }
}

#[async_trait]
impl BlockStore for SegmentStore {
    async fn put_many(&self, blocks: &[Block]) -> Result<Vec<PutOutcome>, WriteError> {
        let blocks: Vec<VouchedBlock> = blocks.iter().cloned().map(VouchedBlock::from).collect();
        self.put_vouched(&blocks).await
    }

    async fn put_reserved(&self, block: Block) -> Result<PutOutcome, WriteError> {
        self.put_vouched_reserved(block.into()).await
    }

    fn vouched(&self) -> Option<&dyn VouchedStore> {
        Some(self)
    }

    async fn get_many(&self, multihashes: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        self.with_intact_index(|| self.read_many(multihashes)).await
    }

    async fn stat_many(&self, multihashes: &[Multihash]) -> Result<Vec<Option<u32>>, ReadError> {
        self.with_reader(|reader| multihashes.iter().map(|multihash| reader.stat(multihash)).collect()).await
    }

    async fn delete_many(&self, multihashes: &[Multihash]) -> Result<Vec<DeleteOutcome>, WriteError> {
        let written = self.write(multihashes.iter().copied().map(VouchedWrite::Delete)).await?;
        let outcome = |written| match written {
            Written::Deleted => DeleteOutcome::Deleted,
            _ => DeleteOutcome::Absent,
        };
        Ok(written.into_iter().map(outcome).collect())
    }

    async fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, ReadError> {
        self.with_reader(|reader| reader.list(after, limit)).await
    }

    async fn count(&self) -> Result<u64, ReadError> {
        self.reads.read().as_ref().map(|_| self.status().blocks).ok_or(ReadError::Closed)
    }

    async fn free_bytes(&self) -> Option<u64> {
        self.read(|reply| ReadJob::FreeBytes { reply }).await.ok()?
    }

    async fn flush(&self) -> Result<(), WriteError> {
        self.ask(|reply| WriterRequest::Flush { reply }).await
    }

    async fn close(&self) -> Result<(), WriteError> {
        let closed = match self.ask(|reply| WriterRequest::Close { reply }).await {
            Err(WriteError::Closed) => Ok(()),
            closed => closed,
        };
        self.stop();
        closed
    }
}

#[async_trait]
impl VouchedStore for SegmentStore {
    async fn put_vouched(&self, blocks: &[VouchedBlock]) -> Result<Vec<PutOutcome>, WriteError> {
        self.put_as(VouchedWrite::Put, blocks).await
    }

    async fn put_vouched_reserved(&self, block: VouchedBlock) -> Result<PutOutcome, WriteError> {
        let outcomes = self.put_as(VouchedWrite::PutReserved, &[block]).await?;
        Ok(outcomes.into_iter().next().expect("put_as returns one result per block"))
    }

    async fn get_vouched(&self, multihash: Multihash) -> Result<Option<VouchedBlock>, ReadError> {
        self.with_intact_index(|| self.read(move |reply| ReadJob::Vouched { multihash, reply })).await
    }

    async fn is_intact(&self, multihash: Multihash) -> Result<bool, ReadError> {
        self.with_intact_index(|| self.read(move |reply| ReadJob::Intact { multihash, reply })).await
    }
}

impl Drop for SegmentStore {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Chooses how many blocks to put in each read job. Without hardware support, SHA-256 is several times faster on a
/// batch of blocks, so it gets larger jobs. Other hashes gain more from being spread over several threads.
fn blocks_per_job(multihashes: &[Multihash]) -> usize {
    let hash = HashCode::Sha2_256;
    let uses_lanes = !hash.is_in_hardware() && multihashes.first().is_some_and(|first| first.hash_code() == hash);
    let least = if uses_lanes { READ_BATCH } else { multihashes.len().div_ceil(READ_THREADS_MIN).clamp(1, READ_BATCH) };
    (multihashes.len() / READ_THREADS_MAX).clamp(least, READ_BATCH_MAX)
}

/// Whether a directory exists and has at least one segment. A store has a segment from its first opening on.
fn has_segments(path: &Path) -> io::Result<bool> {
    let entries = match fs::read_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        entries => entries?,
    };
    for entry in entries {
        if entry?.file_name().to_str().and_then(segment_of).is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the number of bytes that `write` counts towards the write queue's limit.
fn queue_bytes(write: &VouchedWrite) -> u32 {
    let body = match write {
        VouchedWrite::Put(block) | VouchedWrite::PutReserved(block) => block.bytes().len(),
        VouchedWrite::Delete(_) => 0,
    };
    WRITE_OVERHEAD_BYTES + u32::try_from(body).unwrap_or(u32::MAX / 2)
}

/// The capacity of the write queue in bytes. Callers wait while the queue is full.
const QUEUE_BYTES_MAX: u32 = 64 << 20;
/// The approximate maximum size of one request to the writer thread. Larger calls are split into several requests.
const CHUNK_BYTES_MAX: u32 = 4 << 20;
/// The maximum number of writes for which a request to the writer thread preallocates memory.
const USUAL_WRITES_MAX: usize = 512;
const WRITE_OVERHEAD_BYTES: u32 = 256;
const READ_JOBS_MAX: usize = 64;
/// The number of blocks that AVX2 hashes in parallel, and therefore the preferred size of a read job.
const READ_BATCH: usize = 8;
/// The maximum number of blocks in one job for a reader thread. A request for many blocks is split into jobs larger
/// than `READ_BATCH`, so that adjacent small blocks can share a system call.
const READ_BATCH_MAX: usize = 64;
