//! Batched reads: one catalog lookup for all blocks, then their bytes in any order.
//!
//! A batch needs only one read index, and none if this replica is up to date and has all blocks. The response carries
//! the position of the lookup: every block was present or absent at this position, as reported.

use core::sync::atomic::{AtomicBool, Ordering};

use blockraft_blocks::{Block, Multihash, VouchedBlock};
use blockraft_catalog::ValueAtLogPosition;
use blockraft_node_core::member::batch_read_machine::{BatchReadMachine, BatchReadStep};
use blockraft_node_core::member::consistency::Consistency;
use futures::future::{BoxFuture, join_all};
use futures::{StreamExt, stream};
use tokio::time::{Instant, timeout_at};
use tracing::trace;

use crate::read::read_error::ReadError;
use crate::read::reader::{BlockReader, pace_repairs};
use crate::read_response::ReadResponse;

/// A batch of blocks that have been looked up in the catalog, and whose bytes are still to be read.
///
/// [Finish](Self::finish) the batch before you report anything about its blocks.
#[derive(Debug)]
pub struct ReadBatch {
    reader: BlockReader,
    names: Vec<Multihash>,
    consistency: Consistency,
    machine: BatchReadMachine,
    /// Whether a block was deleted, and its bytes reclaimed, before the batch could read them.
    any_gone: AtomicBool,
}

impl ReadBatch {
    pub(crate) async fn begin(
        reader: BlockReader,
        names: Vec<Multihash>,
        consistency: Consistency,
    ) -> Result<Self, ReadError> {
        let (mut machine, step) = BatchReadMachine::begin(consistency, reader.replica_view());
        follow(&reader, &names, (&mut machine, step)).await?;
        Ok(Self { reader, names, consistency, machine, any_gone: AtomicBool::new(false) })
    }

    /// The length of every block in bytes, in the order requested; `None` for absent blocks.
    pub fn lengths(&self) -> impl Iterator<Item = Option<u32>> {
        self.machine.rows().iter().map(|row| row.map(|row| row.length))
    }

    /// The bytes of the block at `index`, counted from zero; `None` if the block is absent, or was deleted meanwhile.
    ///
    /// A damaged or missing local copy is repaired. Dropping the future doesn't cancel the repair.
    ///
    /// # Errors
    /// See [`ReadError`]; no error ever means that the block is absent.
    pub async fn read(&self, index: usize) -> Result<Option<Block>, ReadError> {
        self.read_until(index, self.reader.deadline()).await
    }

    /// As [`read`](Self::read) for every block, in order.
    pub(crate) async fn read_all(&self) -> Vec<Result<Option<Block>, ReadError>> {
        let groups = stream::iter((0..self.names.len()).step_by(GROUP_BLOCKS)).map(|first| self.read_group(first));
        groups.buffered(GROUPS_MAX).concat().await
    }

    /// Reads a group of blocks, starting at index `first`, with one call to the block store. Blocks without an intact
    /// local copy are then fetched or repaired individually.
    fn read_group(&self, first: usize) -> BoxFuture<'_, Vec<Result<Option<Block>, ReadError>>> {
        Box::pin(async move {
            let indexes = first..self.names.len().min(first + GROUP_BLOCKS);
            let deadline = self.reader.deadline();
            let names = indexes.clone().filter_map(|index| self.grouped(index)).collect();
            let copies = &self.reader.copies(names, deadline).await;
            let read = |index: usize| async move {
                let name = self.grouped(index);
                let copy = copies.iter().find(|copy| Some(*copy.multihash()) == name);
                let Some(copy) = copy else { return self.read_until(index, deadline).await };
                self.reader.note_read(copy.multihash());
                Ok(Some(copy.clone()))
            };
            join_all(indexes.map(read)).await
        })
    }

    /// The multihash of the block at `index`, if the block is in the catalog and is faster to read in a group than
    /// alone.
    fn grouped(&self, index: usize) -> Option<Multihash> {
        let name = *self.names.get(index)?;
        let row = (*self.machine.rows().get(index)?)?;
        (row.length < ALONE_BYTES_MIN || !name.hash_code().is_in_hardware()).then_some(name)
    }

    async fn read_until(&self, index: usize, deadline: Instant) -> Result<Option<Block>, ReadError> {
        let (Some(&multihash), Some(Some(row))) = (self.names.get(index), self.machine.rows().get(index)) else {
            return Ok(None);
        };
        self.reader.note_read(&multihash);
        let mut was_repaired = false;
        loop {
            if let Some(block) = self.reader.copy_or_cold(multihash, deadline).await? {
                return Ok(Some(block));
            }
            // Look the block up again before treating its copy as damaged: it may have been deleted in the meantime.
            if self.reader.look(multihash)?.value.is_none() {
                trace!("batch_lacked_block");
                self.any_gone.store(true, Ordering::Relaxed);
                return Ok(None);
            }
            if Instant::now() >= deadline {
                return Err(ReadError::NoCopy { multihash });
            }
            pace_repairs(&mut was_repaired, deadline).await;
            self.reader.repair_for_read(multihash, row.length, deadline).await?;
        }
    }

    /// As [`read`](Self::read), for a caller that hashes the bytes anyway: only their checksum is checked, if the store
    /// keeps checksums.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub async fn read_vouched(&self, index: usize) -> Result<Option<VouchedBlock>, ReadError> {
        let deadline = self.reader.deadline();
        if let (Some(&multihash), Some(Some(_))) = (self.names.get(index), self.machine.rows().get(index))
            && let Some(block) = self.reader.vouched_copy(multihash, deadline).await
        {
            self.reader.note_read(&multihash);
            return Ok(Some(block));
        }
        Ok(self.read_until(index, deadline).await?.map(VouchedBlock::from))
    }

    /// Whether this node has a good copy of the block at `index`. Reads the copy, but doesn't repair a bad one.
    pub async fn has_copy(&self, index: usize) -> bool {
        let Some(&multihash) = self.names.get(index) else { return false };
        let checked = timeout_at(self.reader.deadline(), self.reader.reads_copy(multihash));
        if matches!(checked.await, Ok(true)) {
            return true;
        }
        matches!(self.reader.copy(multihash, self.reader.deadline()).await, Ok(Some(_)))
    }

    /// Ends the batch, and returns whether each block is present as of the response's log position.
    ///
    /// The response takes precedence over the bytes that were read: a block that was read but isn't present counts as
    /// absent. A present block that couldn't be read has to be asked for again.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub async fn finish(self) -> Result<ReadResponse<Vec<bool>>, ReadError> {
        self.end(PresenceCheckPurpose::Read).await
    }

    /// As [`finish`](Self::finish), for a client that puts blocks by multihash, without sending their bytes: present
    /// blocks are treated as if they had just been put. A block that only an owner with a quota has stored is reported
    /// as absent, and needs an ordinary put.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub async fn finish_put(self) -> Result<ReadResponse<Vec<bool>>, ReadError> {
        self.end(PresenceCheckPurpose::Put).await
    }

    async fn end(self, purpose: PresenceCheckPurpose) -> Result<ReadResponse<Vec<bool>>, ReadError> {
        let Self { reader, names, consistency, mut machine, any_gone } = self;
        if any_gone.into_inner() {
            machine.mark_missing();
        }
        let step = machine.finish(reader.replica_view());
        if step != BatchReadStep::Stand {
            trace!("batch_looked_up_again");
        }
        follow(&reader, &names, (&mut machine, step)).await?;
        let seen = ValueAtLogPosition { position: machine.position(), value: machine.rows().to_vec() };
        let deadline = reader.deadline();
        let seen = match purpose {
            PresenceCheckPurpose::Read => reader.protected(&names, consistency, seen, deadline).await?,
            PresenceCheckPurpose::Put => reader.put_again(&names, seen, deadline).await?,
        };
        Ok(reader.response(seen.position, seen.value.iter().map(Option::is_some).collect()))
    }
}

/// Why a client asks for the presence of blocks.
#[derive(Clone, Copy, Debug)]
enum PresenceCheckPurpose {
    Read,
    Put,
}

/// Drives the batch read's state machine until its catalog lookup is up to date enough to be final.
fn follow<'a>(
    reader: &'a BlockReader,
    names: &'a [Multihash],
    (machine, mut step): (&'a mut BatchReadMachine, BatchReadStep),
) -> BoxFuture<'a, Result<(), ReadError>> {
    Box::pin(async move {
        let deadline = reader.deadline();
        loop {
            step = match step {
                BatchReadStep::CatchUp { at_least } => {
                    reader.apply_read_index(deadline).await?;
                    reader.apply_through(at_least, deadline).await?;
                    BatchReadStep::Look
                }
                BatchReadStep::Look => machine.looked(reader.rows_of(names, deadline).await?),
                BatchReadStep::Stand => return Ok(()),
            };
        }
    })
}

/// The maximum number of blocks that are read with one call to the block store.
const GROUP_BLOCKS: usize = 16;

/// With hardware SHA instructions, a block of at least this size is read alone instead of in a group, so that it is
/// hashed while it is in the CPU's cache.
const ALONE_BYTES_MIN: u32 = 64 << 10;

/// The maximum number of concurrent block store calls for one batch.
const GROUPS_MAX: usize = 4;
