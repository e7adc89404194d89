//! Adds blocks that are already in this member's store to the replicated block list.
//!
//! A listed block that the only member with a copy can't send would keep all members incomplete, and deleting it would
//! erase its file. So each new block is read before it is listed. A file whose block was deleted is left alone, and a
//! delete that comes between that check and the log entry makes the adoption [void](crate::recent_deletes).
//!
//! A store that is keyed by multihash lists its files under raw CIDs, whatever their codec. Such a file is adopted by its multihash,
//! so that every CID finds it.

pub(crate) mod outcome;

use core::sync::atomic::{AtomicUsize, Ordering};
use std::io;
use std::sync::{Arc, Weak};

use blockraft_blocks::CidStore;
use blockraft_raft::{Error, RaftNode};
use cid::Cid;
use futures::stream::{self, StreamExt};
use tokio::task::yield_now;

use crate::adoption::outcome::{BlockAdoptionOutcome, SkippedBlocks};
use crate::backend::is_refusal;
use crate::block_app::BlockApp;
use crate::cid_blocks::{CidBackend, CidBlocks, key};
use crate::cid_command::{CidCommand, RAW, check_hash_function};
use crate::error::BlockError;
use crate::fetch_protocol::BLOCK_BYTES_MAX;
use crate::list::{BlockList, ListRules};
use crate::log_entries::{append, in_entries};
use crate::replica::BlockStoreReplica;
use crate::rows::KeySet;
use crate::threads::stopped;

pub(crate) async fn adopt<A: BlockApp>(
    node: &RaftNode<A>,
    listing: impl Iterator<Item = io::Result<Cid>> + Send,
) -> Result<BlockAdoptionOutcome, BlockError> {
    let skipped = SkippedBlocks::default();
    let added = BlockAdoptionGuard::begin(node, &skipped).await?.list_all(listing).await?;
    if let Err(error) = node.until_blocks_are_replicated().await {
        let cause = node.read_stale(|app| read_error(app.cid_blocks())).await.ok().flatten();
        return Err(cause.map_or(BlockError::Raft(error), BlockError::Store));
    }
    let lost = node.wait_for(|app| completion(app.cid_blocks())).await??;
    Ok(skipped.into_result(BlockAdoptionOutcome { added, lost })?)
}

/// Marks a call of `adopt` as running, until the call has added its blocks to the replicated block list.
struct BlockAdoptionGuard<'a, A: BlockApp> {
    node: &'a RaftNode<A>,
    /// Weak, so that an `adopt` future that is no longer polled doesn't keep the store of a stopped member open.
    replica: Weak<BlockStoreReplica<CidBackend<A::Store>>>,
    adoptions: Arc<AtomicUsize>,
    skipped: &'a SkippedBlocks,
}

/// The status that a block in the store has in the replicated list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BlockListStatus {
    New,
    /// No adoption is needed: the block was already put or adopted through `BlockNode`, or it was deleted.
    Settled,
    /// Another CID with the same multihash is already listed or deleted. The block needs no adoption if the store keeps
    /// one file for both CIDs.
    Aliased,
    /// This raw CID was already put or adopted through `BlockNode`. It needs another adoption only if the store is
    /// keyed by multihash, so that other CIDs find the file too.
    HeldAsRaw,
}

/// Whether an adopted block can be read only by its exact CID, or by every CID with the same multihash.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AdoptionScope {
    Cid,
    Multihash,
}

impl<'a, A: BlockApp> BlockAdoptionGuard<'a, A> {
    async fn begin(node: &'a RaftNode<A>, skipped: &'a SkippedBlocks) -> Result<Self, BlockError> {
        let parts = |app: &A| {
            let blocks = app.cid_blocks();
            check_durable(blocks).map(|()| (Arc::downgrade(&blocks.0.0), Arc::clone(&blocks.0.adoptions)))
        };
        let (replica, adoptions) = node.read(parts).await??;
        adoptions.fetch_add(1, Ordering::Relaxed);
        Ok(Self { node, replica, adoptions, skipped })
    }

    /// Upgrades the weak reference to the replica. Don't keep the result across an `await`, or the future would keep a
    /// stopped member's store open.
    fn replica(&self) -> io::Result<Arc<BlockStoreReplica<CidBackend<A::Store>>>> {
        self.replica.upgrade().ok_or_else(stopped)
    }

    async fn spawn<T: Send + 'static>(
        &self,
        work: impl FnOnce(&BlockStoreReplica<CidBackend<A::Store>>) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let result = self.replica()?.spawn(work);
        result.await
    }

    /// Adds all blocks of `listing` to the replicated list, and returns how many were new. `delete_untracked` is
    /// refused until one such call has completed without skipping any block.
    async fn list_all(self, listing: impl Iterator<Item = io::Result<Cid>> + Send) -> Result<usize, BlockError> {
        let mut listing = listing.peekable();
        let mut added = 0;
        if listing.peek().is_some() {
            self.spawn(|replica| replica.change_record(|record| record.is_adopting = true)).await?;
            let start = self.start_mark().await?;
            let commands = self.skipped.without_errors(listing).map(|cid| Ok(CidCommand::adopt(cid, Some(start))));
            let cids_of = |entry: Vec<CidCommand<A::Store>>| Vec::from_iter(entry.iter().map(|command| command.cid));
            added = in_entries(commands, |entry| self.list(cids_of(entry), start)).await?;
        }
        if self.skipped.is_empty() {
            let finish = |replica: &BlockStoreReplica<CidBackend<A::Store>>| {
                replica.change_record(|record| record.is_adopting &= replica.adoptions.load(Ordering::Relaxed) > 1)
            };
            self.spawn(finish).await?;
        }
        Ok(added)
    }

    /// Makes the group start recording its recent deletes, and returns the delete mark from before this call: the
    /// sequence number of the next delete.
    async fn start_mark(&self) -> Result<u64, Error> {
        let earlier = self.node.read(|app| mark(app.cid_blocks())).await?;
        // The group records its deletes from its first adoption on, so append a dummy one. It adds no block, because an
        // adoption with delete mark 0 is always ignored.
        append(self.node, vec![CidCommand::adopt(Cid::default(), Some(0))]).await?;
        Ok(earlier)
    }

    /// Adopts one log entry's worth of blocks, retrying those whose adoption a concurrent delete has voided. Returns
    /// the number of added blocks.
    async fn list(&self, cids: Vec<Cid>, start: u64) -> Result<usize, BlockError> {
        let (_, new) = self.unsettled(cids, start).await?;
        let check = |(cid, list_status)| async move {
            if list_status == BlockListStatus::HeldAsRaw { Ok(cid) } else { self.check_block(cid).await }
        };
        let checks = stream::iter(new).map(check);
        let results: Vec<io::Result<Cid>> = checks.buffered(READS_MAX).collect().await;
        let mut cids =
            Vec::from_iter(results.into_iter().filter_map(|it| it.map_err(|why| self.skipped.add(why)).ok()));
        let mut added = 0;
        for _ in 0..ATTEMPTS_MAX {
            let (mark, new) = self.unsettled(cids, start).await?;
            let present = self.present(new).await?;
            if present.iter().any(|(_, scope)| *scope == AdoptionScope::Multihash) {
                check_multihash_support(&self.replica()?.view().rules().rules)?;
            }
            let commands = present.iter().map(|(cid, scope)| match scope {
                AdoptionScope::Cid => CidCommand::adopt(*cid, Some(mark)),
                AdoptionScope::Multihash => CidCommand::adopt_multihash(*cid, mark),
            });
            let replies = append(self.node, commands.collect()).await?;
            added += replies.iter().filter(|is_added| **is_added).count();
            cids = present
                .into_iter()
                .zip(replies)
                .filter_map(|((cid, _), is_added)| (!is_added).then_some(cid))
                .collect();
            if cids.is_empty() {
                return Ok(added);
            }
        }
        Err(io::Error::other("concurrent deletes keep interrupting the adoption: repeat it after they finish").into())
    }

    /// Returns the sequence number of the group's next delete, and those of `cids` that still need adopting as of that
    /// point.
    async fn unsettled(&self, cids: Vec<Cid>, start: u64) -> Result<(u64, Vec<(Cid, BlockListStatus)>), BlockError> {
        let select = move |app: &A| {
            let blocks = app.cid_blocks();
            let statuses = cids.into_iter().map(|cid| Ok((cid, list_status(blocks, &cid, start)?)));
            let mut statuses = statuses.collect::<io::Result<Vec<_>>>()?;
            statuses.retain(|(_, list_status)| *list_status != BlockListStatus::Settled);
            Ok::<_, io::Error>((mark(blocks), statuses))
        };
        Ok(self.node.read_blocking(select).await??)
    }

    /// Fails if the members couldn't verify or fetch the block.
    async fn check_block(&self, cid: Cid) -> io::Result<Cid> {
        check_hash_function::<A::Store>(&cid).map_err(|error| invalid(format!("block {cid}: {error}")))?;
        // Yield to other tasks first, since the store's read may block the thread without ever yielding.
        yield_now().await;
        let read = self.replica()?.read_until_closed(move |replica| async move {
            let bytes = replica.store.read(&cid).await.map_err(|error| about(&cid, &error))?;
            let bytes = bytes.unwrap_or_default();
            replica.store.check_block(&cid, &bytes).map(|()| Some(bytes.len()))
        });
        let length = read.await?.unwrap_or_default();
        if length > BLOCK_BYTES_MAX {
            return Err(invalid(format!(
                "block {cid} has {length} bytes, and members can send at most {BLOCK_BYTES_MAX}"
            )));
        }
        Ok(cid)
    }

    /// Returns those of `blocks` that have their own file in the store, and records the ones that the store lacks as
    /// skipped.
    async fn present(&self, blocks: Vec<(Cid, BlockListStatus)>) -> io::Result<Vec<(Cid, AdoptionScope)>> {
        let check = move |replica: &BlockStoreReplica<CidBackend<A::Store>>| {
            let found: Vec<_> = replica.wait(replica.store.has_each(blocks.iter().map(|(cid, _)| *cid)).collect());
            let each = blocks.into_iter().zip(found);
            Ok(Vec::from_iter(each.map(|((cid, list_status), found)| check_present(replica, cid, list_status, found))))
        };
        let results = self.spawn(check).await?;
        Ok(results.into_iter().filter_map(|result| result.map_err(|why| self.skipped.add(why)).ok()?).collect())
    }
}

impl<A: BlockApp> Drop for BlockAdoptionGuard<'_, A> {
    fn drop(&mut self) {
        self.adoptions.fetch_sub(1, Ordering::Relaxed);
    }
}

pub(crate) fn check_durable<S: CidStore>(blocks: &CidBlocks<S>) -> io::Result<()> {
    if blocks.0.is_durable {
        Ok(())
    } else {
        Err(invalid("only a durable store can be adopted: use `put_many`".to_owned()))
    }
}

/// Returns the sequence number that the group's next block delete will get; 0 until the group has begun to record its
/// recent deletes.
fn mark<S: CidStore>(blocks: &CidBlocks<S>) -> u64 {
    blocks.0.view().rules().delete_mark
}

/// Fails if a member may still run release 0.7.0, which can't decode an adoption by multihash. There is no fallback:
/// with any other kind of adoption, only the raw CID would find the block.
pub(crate) fn check_multihash_support(rules: &ListRules) -> io::Result<()> {
    let text = "this store doesn't record codecs, and a member may still run release 0.7.0: upgrade and start all members, and \
                repeat the call; or call `ignore_codecs` first";
    rules.holds.map(drop).ok_or_else(|| io::Error::new(io::ErrorKind::Unsupported, text))
}

fn list_status<S: CidStore>(blocks: &CidBlocks<S>, cid: &Cid, start: u64) -> io::Result<BlockListStatus> {
    if blocks.is_inline(cid) { Ok(BlockListStatus::Settled) } else { blocks.0.owner.adoption_status(cid, start) }
}

pub(crate) fn status_in_list(list: &BlockList, cid: &Cid, start: u64) -> io::Result<BlockListStatus> {
    let key = key(cid);
    let rules = list.rules();
    let related = list.related(&key)?;
    // Only a raw CID can be a candidate for adoption by multihash: a store that is keyed by multihash lists all its
    // files under raw CIDs, whatever their codec. A CID with another codec is one that the caller explicitly wants to
    // adopt.
    let is_raw = cid.codec() == RAW;
    let is_deleted = !list.has(&key)? && list.rows.contains(KeySet::Deleted, &key)?;
    let is_overtaken = rules.recent_deletes.as_ref().is_some_and(|deletes| deletes.has_since(start, &key));
    if is_deleted || is_overtaken || is_raw && related.iter().any(|(_, holds)| holds.by_multihash) {
        return Ok(BlockListStatus::Settled);
    }
    if related.iter().any(|(listed, holds)| holds.by_cid && (*listed == key || rules.ignores_codecs)) {
        let may_gain_cids = is_raw && rules.holds.is_some() && !rules.ignores_codecs;
        return Ok(if may_gain_cids { BlockListStatus::HeldAsRaw } else { BlockListStatus::Settled });
    }
    let is_aliased = match list.first_alias(KeySet::Listed, &key)? {
        Some(_) => is_raw && rules.holds.is_none(),
        None => list.first_alias(KeySet::Deleted, &key)?.is_some(),
    };
    Ok(if is_aliased { BlockListStatus::Aliased } else { BlockListStatus::New })
}

/// Checks that the store has the block, and decides whether to adopt it by CID or by multihash. Returns `None` if it
/// turns out to need no adoption.
fn check_present<S: CidStore>(
    replica: &BlockStoreReplica<CidBackend<S>>,
    cid: Cid,
    list_status: BlockListStatus,
    found: io::Result<bool>,
) -> io::Result<Option<(Cid, AdoptionScope)>> {
    if !found.map_err(|error| about(&cid, &error))? {
        // An absent file is no error if its block was deleted: the file may have been removed after the store's listing
        // returned it.
        if list_status == BlockListStatus::HeldAsRaw || replica.view().was_recently_deleted(&key(&cid)) {
            return Ok(None);
        }
        return Err(invalid(format!("this member's store lacks block {cid}: adopt it at the member that has it")));
    }
    let may_lack_codec = cid.codec() == RAW && !replica.view().rules().rules.ignores_codecs;
    if list_status == BlockListStatus::New && !may_lack_codec {
        return Ok(Some((cid, AdoptionScope::Cid)));
    }
    let probe = replica.store.has_each([Cid::new_v1(UNUSED_CODEC, *cid.hash())].into_iter());
    let is_shared = replica.wait(core::pin::pin!(probe).next()).transpose().map_err(|error| about(&cid, &error))?;
    let scope = match (list_status, is_shared == Some(true)) {
        (BlockListStatus::New | BlockListStatus::HeldAsRaw, true) => Some(AdoptionScope::Multihash),
        (BlockListStatus::New | BlockListStatus::Aliased, false) => Some(AdoptionScope::Cid),
        (BlockListStatus::Aliased, true) | (BlockListStatus::HeldAsRaw, false) | (BlockListStatus::Settled, _) => None,
    };
    Ok(scope.map(|scope| (cid, scope)))
}

/// Checks whether this member has every block that any member has. If so, returns the number of lost blocks, which no
/// member has. Returns an error if a store failure prevents completion, and `None` while it is still in progress.
fn completion<S: CidStore>(blocks: &CidBlocks<S>) -> Option<io::Result<usize>> {
    let health = blocks.0.view().report().health;
    if health.is_complete() {
        return Some(Ok(health.lost as usize));
    }
    // Blocks are still missing. Fail if the store has a read error that no repair can fix; otherwise return `None`, so
    // that the caller keeps waiting.
    let is_stuck = blocks.0.view().status().is_unrepairable;
    read_error(blocks).filter(|_| is_stuck).map(Err)
}

/// The store's last read error, if it concerns a block that this member still lacks.
fn read_error<S: CidStore>(blocks: &CidBlocks<S>) -> Option<io::Error> {
    let error = blocks.0.view().store_error().filter(|error| !is_refusal(error))?;
    let text = format!("this member can't read a replicated block, so fix its store and repeat the call: {error}");
    Some(io::Error::new(error.kind(), text))
}

fn about(cid: &Cid, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("block {cid}: {error}"))
}

fn invalid(text: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, text)
}

/// The maximum number of blocks that an adoption reads concurrently, for each log entry that it has in flight.
const READS_MAX: usize = 2;

const ATTEMPTS_MAX: usize = 100;

/// A codec that no real block is expected to have, used to probe whether a store ignores codecs. It is the last one
/// reserved for private use.
const UNUSED_CODEC: u64 = 0x3f_ffff;
