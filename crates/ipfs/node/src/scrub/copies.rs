//! Checks and repairs this node's block copies, for both background and requested scrub passes.

use core::error::Error;
use core::iter::successors;
use core::time::Duration;

use blockraft_blocks::store::ReadError as StoreError;
use blockraft_blocks::{Lookup, Multihash};
use blockraft_catalog::BlockRecord;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::warn;

use crate::read::read_error::ReadError;
use crate::read::reader::BlockReader;
use crate::scrub::packs::PackCheck;
use crate::scrub::state::BlockCopyHealth;

#[derive(Debug)]
pub(crate) struct BlockCopyChecker {
    pub(crate) reader: BlockReader,
    pub(crate) packs: PackCheck,
    repairs: Semaphore,
}

/// How closely a copy is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CopyCheckDepth {
    Presence,
    Hash,
}

/// The number of bytes that hashing a block counts as: its length, but at least 16 KiB.
pub(crate) fn hash_cost(row: &BlockRecord) -> u64 {
    u64::from(row.length).max(16 << 10)
}

/// Splits `rows` into the next batch to hash and the rest. The batch is empty only if `rows` is.
pub(crate) fn first_batch(rows: &RecordBatch) -> (&RecordBatch, &RecordBatch) {
    let mut bytes = 0;
    let fitting = rows.iter().take_while(|(_, row)| {
        let fits = bytes < BATCH_BYTES;
        bytes += hash_cost(row);
        fits
    });
    rows.split_at(fitting.count())
}

type RecordBatch = [(Multihash, BlockRecord)];

impl BlockCopyChecker {
    pub(crate) fn new(reader: BlockReader) -> Self {
        Self { reader, packs: PackCheck::default(), repairs: Semaphore::new(REPAIRS_MAX) }
    }

    /// Checks the local copies of a batch of blocks, and returns the multihashes of the bad ones.
    pub(crate) async fn check(&self, batch: &RecordBatch, depth: CopyCheckDepth) -> Result<Vec<Multihash>, ReadError> {
        let state = &self.reader.scrub;
        let passed = match self.probe(batch.iter().map(|(name, _)| *name).collect(), depth).await {
            // One unreadable copy fails the read of the whole batch, so check each copy individually below.
            Err(ReadError::Storage { .. }) if depth == CopyCheckDepth::Hash => vec![false; batch.len()],
            passed => passed?,
        };
        let mut bad = Vec::new();
        for (&(name, _), has_passed) in batch.iter().zip(passed) {
            if !has_passed && self.check_copy(name).await? == BlockCopyHealth::Bad {
                bad.push(name);
            }
        }
        if depth == CopyCheckDepth::Hash {
            state.send_modify(|state| state.checked += batch.len() as u64);
        }
        Ok(bad)
    }

    /// Repairs a bad copy from the bucket or the peers, and records the result in the scrub's state.
    pub(crate) async fn repair(&self, name: Multihash) -> Result<BlockCopyHealth, ReadError> {
        let verdict = self.fetch(name).await;
        if !matches!(verdict, Err(ReadError::Stopping)) {
            self.reader
                .scrub
                .send_modify(|state| state.settle(name, *verdict.as_ref().unwrap_or(&BlockCopyHealth::Bad)));
        }
        verdict
    }

    async fn fetch(&self, name: Multihash) -> Result<BlockCopyHealth, ReadError> {
        let _permit = self.repairs.acquire().await.map_err(|_| ReadError::Stopping)?;
        let verdict = self.check_copy(name).await?;
        if verdict == BlockCopyHealth::Bad
            && self.reader.repair_from_bucket(name, Instant::now() + REPAIR_TIMEOUT).await
        {
            return self.check_copy(name).await;
        }
        if verdict != BlockCopyHealth::Bad || !self.has_peers() {
            return Ok(verdict);
        }
        // Don't repair a block that has been deleted. A delete after this check is harmless: a repair writes only to
        // the block store, so it can't bring the block back into the catalog.
        let Some(row) = self.reader.look(name)?.value else { return Ok(BlockCopyHealth::Deleted) };
        match self.reader.repair(name, row.length, Instant::now() + REPAIR_TIMEOUT).await {
            Err(ReadError::Stopping) => Err(ReadError::Stopping),
            Ok(()) | Err(_) => self.check_copy(name).await,
        }
    }

    /// Whether there is a peer or a bucket from which a copy could be repaired.
    pub(crate) fn has_sources(&self) -> bool {
        self.has_peers() || self.reader.rows.tier().is_ok_and(|tier| tier.value.is_some_and(|tier| tier.is_in_use()))
    }

    pub(crate) fn has_peers(&self) -> bool {
        self.reader.driver.memberships().borrow().membership.members().count() > 1
    }

    /// Checks one local copy. Allows for the block being deleted, or moved from the log into the store, during the
    /// check.
    pub(crate) async fn check_copy(&self, name: Multihash) -> Result<BlockCopyHealth, ReadError> {
        let inline = &self.reader.inline;
        let is_whole = inline.holds(&name) || self.is_whole(name).await? || inline.holds(&name);
        Ok(match self.reader.look(name)?.value {
            None => BlockCopyHealth::Deleted,
            Some(_) if is_whole => BlockCopyHealth::Whole,
            Some(_) => BlockCopyHealth::Bad,
        })
    }

    /// Reads and hashes one copy.
    ///
    /// An error of the store makes a copy bad only if the error repeats after the store has read another copy, as with
    /// a bad sector. A timeout never does.
    async fn is_whole(&self, name: Multihash) -> Result<bool, ReadError> {
        if let Ok(passed) = self.read(vec![name], CopyCheckDepth::Hash).await? {
            return Ok(passed == [true]);
        }
        sleep(REREAD_PAUSE).await;
        let store_works = self.reads_another(name).await?;
        match self.read(vec![name], CopyCheckDepth::Hash).await? {
            Ok(passed) => Ok(passed == [true]),
            Err(error) if store_works => {
                warn!(block = %name, error = &error as &dyn Error, "scrub_read_failed");
                Ok(false)
            }
            Err(error) => Err(storage(&error)),
        }
    }

    async fn reads_another(&self, name: Multihash) -> Result<bool, ReadError> {
        let rows = self.reader.read_aside(|rows| rows.list(None, CONTROLS_MAX)).await?.value.rows;
        for (other, _) in rows {
            if other != name && self.read(vec![other], CopyCheckDepth::Hash).await?.is_ok_and(|passed| passed == [true])
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Checks the local copy of each block to the given depth, and returns whether it passed.
    pub(crate) async fn probe(&self, names: Vec<Multihash>, depth: CopyCheckDepth) -> Result<Vec<bool>, ReadError> {
        self.read(names, depth).await?.map_err(|error| storage(&error))
    }

    /// Asks the block store whether each copy passes the check. The inner error is the store's, and the outer one is a
    /// timeout or a shutdown. A disk-backed store reads and hashes on its own threads. A block in an intact pack passes
    /// without a local copy.
    async fn read(
        &self,
        names: Vec<Multihash>,
        depth: CopyCheckDepth,
    ) -> Result<Result<Vec<bool>, StoreError>, ReadError> {
        let blocks = &self.reader.blocks;
        let read = async move {
            // Whether a copy is intact; `None` if it is absent.
            let is_whole = |copy: &Lookup| (*copy != Lookup::Absent).then_some(*copy != Lookup::Damaged);
            let copies: Vec<_> = match depth {
                CopyCheckDepth::Presence => {
                    blocks.has_many(&names).await?.into_iter().map(|has| has.then_some(true)).collect()
                }
                CopyCheckDepth::Hash => blocks.get_many(&names).await?.iter().map(is_whole).collect(),
            };
            let absent = names.into_iter().zip(&copies).filter(|(_, copy)| copy.is_none()).map(|(name, _)| name);
            let mut cold = self.reader.are_cold(absent.collect()).await.into_iter();
            Ok(copies.into_iter().map(|copy| copy.or_else(|| cold.next()).unwrap_or(false)).collect())
        };
        match timeout_at(self.reader.deadline(), read).await {
            Ok(Err(StoreError::Closed)) => Err(ReadError::Stopping),
            Ok(response) => Ok(response),
            Err(_) => Err(ReadError::Storage { what: "a read from the block store timed out".to_owned() }),
        }
    }
}

fn storage(error: &(dyn Error + 'static)) -> ReadError {
    let causes: Vec<_> = successors(Some(error), |&error| error.source()).map(ToString::to_string).collect();
    ReadError::Storage { what: causes.join(": ") }
}

const REREAD_PAUSE: Duration = Duration::from_millis(20);

/// The maximum number of other copies that are read to distinguish a failing store from a single unreadable copy.
const CONTROLS_MAX: usize = 32;

/// The maximum number of concurrent repairs by the scrub. Lower than the data plane's limit, since reads and the log
/// need repairs as well.
const REPAIRS_MAX: usize = 64;

/// How long to wait for a repair. Longer than the data plane keeps trying.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(12);

/// The target hashing cost of a scrub batch, in bytes. The block that reaches it is the last of the batch.
const BATCH_BYTES: u64 = 512 << 10;
