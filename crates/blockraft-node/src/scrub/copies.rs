//! Checks and repairs of this node's copies, for passes in the background and on request.

use core::time::Duration;

use blockraft_blocks::store::ReadError as StoreError;
use blockraft_blocks::{Lookup, Multihash};
use blockraft_catalog::Row;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use crate::read::read_error::ReadError;
use crate::read::reader::Reader;
use crate::scrub::state::Verdict;

#[derive(Debug)]
pub(crate) struct Copies {
    pub(crate) reader: Reader,
    repairs: Semaphore,
}

/// How closely a copy is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Depth {
    Presence,
    Hash,
}

impl Depth {
    /// The bytes that the check of a block counts as.
    pub(crate) fn cost(self, row: &Row) -> u64 {
        match self {
            Self::Presence => 64,
            Self::Hash => u64::from(row.length).max(16 << 10),
        }
    }

    /// Splits `rows` behind the first batch, which is empty only if `rows` is.
    pub(crate) fn batch(self, rows: &Rows) -> (&Rows, &Rows) {
        let mut bytes = 0;
        let fitting = rows.iter().take_while(|(_, row)| {
            let fits = bytes < BATCH_BYTES;
            bytes += self.cost(row);
            fits
        });
        rows.split_at(fitting.count())
    }
}

type Rows = [(Multihash, Row)];

impl Copies {
    pub(crate) fn new(reader: Reader) -> Self {
        Self { reader, repairs: Semaphore::new(REPAIRS_MAX) }
    }

    /// Checks a batch, and returns the names of the bad copies.
    pub(crate) async fn check(&self, batch: &Rows, depth: Depth) -> Result<Vec<Multihash>, ReadError> {
        let state = &self.reader.scrub;
        let passed = self.probe(batch.iter().map(|(name, _)| *name).collect(), depth).await?;
        let mut bad = Vec::new();
        for (&(name, _), has_passed) in batch.iter().zip(passed) {
            if !has_passed && self.judge(name).await? == Verdict::Bad {
                bad.push(name);
            }
        }
        state.send_modify(|state| state.checked += batch.len() as u64);
        Ok(bad)
    }

    /// Asks the peers for a copy that was found bad, and notes the result.
    pub(crate) async fn repair(&self, name: Multihash) -> Result<Verdict, ReadError> {
        let verdict = self.fetch(name).await;
        if !matches!(verdict, Err(ReadError::Stopping)) {
            self.reader.scrub.send_modify(|state| state.settle(name, *verdict.as_ref().unwrap_or(&Verdict::Bad)));
        }
        verdict
    }

    async fn fetch(&self, name: Multihash) -> Result<Verdict, ReadError> {
        let _place = self.repairs.acquire().await.map_err(|_| ReadError::Stopping)?;
        let verdict = self.judge(name).await?;
        if verdict != Verdict::Bad || !self.has_peers() {
            return Ok(verdict);
        }
        // A repair writes only to the block store, so a block that is deleted from here on stays deleted.
        let Some(row) = self.reader.look(name)?.value else { return Ok(Verdict::Deleted) };
        match self.reader.repair(name, row.length, Instant::now() + REPAIR_TIMEOUT).await {
            Err(ReadError::Stopping) => Err(ReadError::Stopping),
            Ok(()) | Err(_) => self.judge(name).await,
        }
    }

    pub(crate) fn has_peers(&self) -> bool {
        1 < self.reader.driver.memberships().borrow().membership.members().count()
    }

    /// Checks one copy, which may be deleted meanwhile, or be on its way from the log into the store.
    pub(crate) async fn judge(&self, name: Multihash) -> Result<Verdict, ReadError> {
        let inline = &self.reader.inline;
        let is_whole =
            inline.holds(&name) || self.probe(vec![name], Depth::Hash).await? == [true] || inline.holds(&name);
        Ok(match self.reader.look(name)?.value {
            None => Verdict::Deleted,
            Some(_) if is_whole => Verdict::Whole,
            Some(_) => Verdict::Bad,
        })
    }

    /// Whether each copy passes; none does if the store fails to read in time.
    ///
    /// A store on a disk reads and hashes on its own threads.
    pub(crate) async fn probe(&self, names: Vec<Multihash>, depth: Depth) -> Result<Vec<bool>, ReadError> {
        let (blocks, count) = (&self.reader.blocks, names.len());
        let read = async move {
            let is_whole = |copy: &Lookup| matches!(copy, Lookup::Present(_));
            match depth {
                Depth::Presence => blocks.has_many(&names).await,
                Depth::Hash => blocks.get_many(&names).await.map(|copies| copies.iter().map(is_whole).collect()),
            }
        };
        match timeout_at(self.reader.deadline(), read).await {
            Ok(Ok(passed)) => Ok(passed),
            Ok(Err(StoreError::Closed)) => Err(ReadError::Stopping),
            Ok(Err(_)) | Err(_) => Ok(vec![false; count]),
        }
    }
}

/// Less than the data plane's limit, since reads and the log need repairs as well.
const REPAIRS_MAX: usize = 64;

/// Longer than the data plane tries.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(12);

/// A batch ends with the block that reaches this cost.
const BATCH_BYTES: u64 = 512 << 10;
