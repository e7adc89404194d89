//! Decides which blocks an adoption lists, and reports the others.
//!
//! A listed block that its only holder can't send would keep all members incomplete, and deleting it would erase its file. So
//! each new block is read before it is listed.

use core::fmt;
use std::io;
use std::sync::Arc;

use blockraft_raft::{Error, RaftNode};
use cid::Cid;
use futures::stream::{self, StreamExt};
use parking_lot::Mutex;
use tokio::task::yield_now;
use tracing::warn;

use crate::cid_blocks::{CidBackend, CidBlocks, key};
use crate::cid_command::{CidCommand, check_hash_function};
use crate::cid_store::CidStore;
use crate::exchange::BLOCK_BYTES_MAX;
use crate::replica::Replica;

/// The result of [`BlockNode::adopt`](crate::BlockNode::adopt).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Adopted {
    /// The blocks that weren't replicated before.
    pub added: usize,
    /// The replicated blocks of which no member has an intact copy, such as damaged files.
    /// [`CidBlocks::list_missing`] names them.
    pub lost: usize,
}

/// An adoption that has skipped some blocks, and replicated all others. See
/// [`BlockError::partial_adoption`](crate::BlockError::partial_adoption).
#[derive(Debug)]
#[non_exhaustive]
pub struct PartialAdoption {
    /// The result for the other blocks.
    pub adopted: Adopted,
    /// The number of skipped blocks and of errors in the listing. One such error may stand for many blocks.
    pub skipped: usize,
    /// The first 20 reasons. The warning `block_not_adopted` logs the others too.
    pub errors: Vec<io::Error>,
}

impl fmt::Display for PartialAdoption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "adopted {} new blocks, but skipped {}", self.adopted.added, self.skipped)?;
        let mut separator = ":";
        for error in &self.errors {
            write!(f, "{separator} {error}")?;
            separator = ";";
        }
        match self.skipped.saturating_sub(self.errors.len()) {
            0 => Ok(()),
            more => write!(f, "; and {more} more"),
        }
    }
}

impl core::error::Error for PartialAdoption {}

/// What a running adoption has skipped.
#[derive(Default)]
pub(crate) struct Skipped(Mutex<Reasons>);

#[derive(Default)]
struct Reasons {
    count: usize,
    first: Vec<io::Error>,
    /// The error at which the listing was abandoned.
    fatal: Option<io::Error>,
}

impl Skipped {
    /// Records the errors of a listing. It is abandoned after many errors in a row, since a broken cursor may never end.
    pub(crate) fn without_errors(
        &self,
        mut listing: impl Iterator<Item = io::Result<Cid>> + Send,
    ) -> impl Iterator<Item = Cid> + Send {
        core::iter::from_fn(move || {
            for _ in 0..ERRORS_IN_A_ROW_MAX {
                match listing.next()? {
                    Ok(cid) => return Some(cid),
                    Err(error) => self.add(error),
                }
            }
            listing.next()?.map_err(|error| self.0.lock().fatal = Some(error)).ok()
        })
    }

    fn add(&self, error: io::Error) {
        warn!(%error, "block_not_adopted");
        let mut reasons = self.0.lock();
        reasons.count += 1;
        if reasons.first.len() < ERRORS_MAX {
            reasons.first.push(error);
        }
    }

    /// Fails if anything was skipped, so that no caller takes a part of the store for all of it.
    pub(crate) fn into_result(self, adopted: Adopted) -> io::Result<Adopted> {
        let reasons = self.0.into_inner();
        if let Some(error) = reasons.fatal {
            return Err(error);
        }
        let Some(kind) = reasons.first.first().map(io::Error::kind) else { return Ok(adopted) };
        Err(io::Error::new(kind, PartialAdoption { adopted, skipped: reasons.count, errors: reasons.first }))
    }
}

pub(crate) fn check_durable<S: CidStore>(blocks: &CidBlocks<S>) -> io::Result<()> {
    if blocks.0.is_durable {
        Ok(())
    } else {
        Err(invalid("only a durable store can be adopted: use `put_many`".to_owned()))
    }
}

/// Keeps the adoptions of the blocks that are replicated already, or that this member can supply.
pub(crate) async fn select<S: CidStore>(
    node: &RaftNode<CidBlocks<S>>,
    entry: Vec<CidCommand<S>>,
    skipped: &Skipped,
) -> Result<Vec<CidCommand<S>>, Error> {
    // These reads may take long, so they don't hold up the member's commands.
    let replica = node.read_stale(|blocks| Arc::clone(&blocks.0)).await?;
    let checks = entry.into_iter().map(|command| check_block(&replica, command.cid));
    let results: Vec<io::Result<Cid>> = stream::iter(checks).buffered(READS_MAX).collect().await;
    drop(replica);
    let passed = |result: io::Result<Cid>| result.map_err(|error| skipped.add(error)).ok();
    let cids = Vec::from_iter(results.into_iter().filter_map(passed));

    // This comes last, since a block may have been deleted meanwhile.
    let results = node.read_blocking(move |blocks| check_present(blocks, &cids)).await?;
    Ok(results.into_iter().filter_map(passed).map(CidCommand::adopt).collect())
}

/// Fails if the members couldn't verify or fetch a block that isn't replicated yet.
async fn check_block<S: CidStore>(replica: &Replica<CidBackend<S>>, cid: Cid) -> io::Result<Cid> {
    if replica.has(&key(&cid)) {
        return Ok(cid);
    }
    check_hash_function::<S>(&cid).map_err(|error| invalid(format!("block {cid}: {error}")))?;
    // A store may block instead of yielding.
    yield_now().await;
    let bytes = replica.store.read(&cid).await.map_err(|error| about(&cid, &error))?;
    let length = bytes.map_or(0, |bytes| bytes.len());
    if BLOCK_BYTES_MAX < length {
        return Err(invalid(format!("block {cid} has {length} bytes, and members can send at most {BLOCK_BYTES_MAX}")));
    }
    Ok(cid)
}

fn check_present<S: CidStore>(blocks: &CidBlocks<S>, cids: &[Cid]) -> Vec<io::Result<Cid>> {
    let found: Vec<io::Result<bool>> = blocks.0.wait(blocks.0.store.has_each(cids.iter().copied()).collect());
    let check = |(cid, found): (&Cid, io::Result<bool>)| match found {
        Ok(true) => Ok(*cid),
        _ if blocks.has(cid) => Ok(*cid),
        Ok(false) => Err(invalid(format!("this member's store lacks block {cid}: adopt it at the member that has it"))),
        Err(error) => Err(about(cid, &error)),
    };
    cids.iter().zip(found).map(check).collect()
}

/// The number of blocks that no member has, once this member has all others. An error if its store keeps it from getting there.
pub(crate) fn completion<S: CidStore>(blocks: &CidBlocks<S>) -> Option<io::Result<usize>> {
    let index = blocks.0.index.read();
    let health = index.report().health;
    if health.is_complete() {
        return Some(Ok(health.lost as usize));
    }
    // A repair may still overcome any other read error.
    let is_stuck = index.unrepairable.as_ref().is_some_and(|key| index.is_missing(key).unwrap_or(false));
    drop(index);
    read_error(blocks).filter(|_| is_stuck).map(Err)
}

/// The failed read that keeps this member incomplete, if there is one.
pub(crate) fn read_error<S: CidStore>(blocks: &CidBlocks<S>) -> Option<io::Error> {
    let error = blocks.0.store_error().filter(|error| error.kind() != io::ErrorKind::StorageFull)?;
    let text = format!("this member can't read a replicated block, so fix its store and repeat the call: {error}");
    Some(io::Error::new(error.kind(), text))
}

fn about(cid: &Cid, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("block {cid}: {error}"))
}

fn invalid(text: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, text)
}

const ERRORS_MAX: usize = 20;
const ERRORS_IN_A_ROW_MAX: usize = 1_000;

/// For each of the entries that are under way.
const READS_MAX: usize = 2;
