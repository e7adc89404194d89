//! Frees space for a snapshot: a full store drops the blocks that the snapshot doesn't reference.
//!
//! The store and the snapshot both list blocks in multihash order, so a page of each is enough for the comparison.
//!
//! Until the snapshot is installed, the follower's old catalog records and log entries may have no payloads. This is
//! safe without a marker on disk:
//!
//! - No needed copy is deleted. The snapshot is committed and newer than every entry that this log has held, and any
//!   append stops the deletions. So every put of a dropped block in this log was either undone by a committed delete or
//!   will never commit.
//! - Blocks in a trusted pack can be dropped too, because the snapshot is newer than the entries that needed a local copy.
//! - A later put doesn't rely on the old copy, because its entry is appended only once the payload is found in the
//!   block store; a catalog record isn't enough.
//! - The follower can't become leader before it has the deletes, because a log that lacks a committed entry can't win an
//!   election. Its log is unchanged, so it can still vote.
//! - A catalog record without a payload is treated as damage: a read fetches the block or fails.
//! - Log replication may resume instead, under a leader that has retained more entries. If the follower later becomes
//!   leader, a member that waits for a dropped payload counts as stuck and gets a snapshot.
//!
//! If the payloads still don't fit, the follower retries with newer snapshots, at intervals that double from 4 to 30
//! seconds. Each attempt reads all of the snapshot's block records, so the interval is at least 50 seconds per million
//! blocks.

use std::collections::VecDeque;

use blockraft_blocks::Multihash;

use crate::payloads::config::PayloadExchangeConfig;
use crate::payloads::effect::ExchangeEffect;
use crate::payloads::ledger::BlockLedger;
use crate::payloads::manifest::{ChunkContinuation, SnapshotChunk};
use crate::payloads::payload::{BlockDescriptor, Payload};
use crate::payloads::reclamation::PayloadReclaimer;

/// One pass through the store that deletes the blocks that a snapshot doesn't reference.
#[derive(Debug)]
pub(crate) struct SnapshotCleanup {
    /// The blocks from the store's listing that haven't been compared with the snapshot yet.
    page: VecDeque<BlockDescriptor>,
    listing: StoreListingState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StoreListingState {
    Next { after: Option<Multihash> },
    Asked,
    Over,
}

/// What the cleanup pass is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CleanupStep {
    /// The block store must return the next page of its listing, or finish some deletions.
    Store,
    NextChunk,
    /// The cleanup pass is complete.
    Nothing,
}

impl SnapshotCleanup {
    pub(crate) const fn new() -> Self {
        Self { page: VecDeque::new(), listing: StoreListingState::Next { after: None } }
    }

    /// Accepts a page of the store's listing. Ignores a page that an earlier cleanup pass requested.
    pub(crate) fn listed(&mut self, entries: Vec<BlockDescriptor>, next: Option<Multihash>) {
        if self.listing == StoreListingState::Asked {
            // An empty page ends the listing too. Otherwise a store that returns no entries would be asked for ever.
            self.listing = if next.is_none() || entries.is_empty() {
                StoreListingState::Over
            } else {
                StoreListingState::Next { after: next }
            };
            self.page = entries.into();
        }
    }

    /// Deletes the stored blocks in the multihash range of `chunk` that the chunk doesn't reference, or that are safe
    /// in a bucket.
    pub(crate) fn compare<P: Payload>(
        &mut self,
        chunk: &SnapshotChunk,
        (config, is_dispensable): (&PayloadExchangeConfig, fn(&[u8]) -> bool),
        (ledger, reclamation, out): (&mut BlockLedger<P>, &mut PayloadReclaimer, &mut Vec<ExchangeEffect<P>>),
    ) -> CleanupStep {
        while let Some(&BlockDescriptor { name, .. }) = self.page.front() {
            match chunk.rows.binary_search_by_key(&name, |row| row.named.name) {
                Ok(index) if chunk.rows.get(index).is_some_and(|row| !is_dispensable(&row.block_refs)) => {}
                // Don't delete a block that sorts before this snapshot chunk's range. The store has listed it out of
                // order, and an earlier chunk may reference it.
                Err(_) if Some(name) <= chunk.after => {}
                Err(index) if index == chunk.rows.len() && chunk.rest == ChunkContinuation::More => {
                    return CleanupStep::NextChunk;
                }
                _ if ledger.reclaiming() + reclamation.checking() >= config.reclaims_max => return CleanupStep::Store,
                _ => ledger.shed(name, out),
            }
            self.page.pop_front();
        }
        if let StoreListingState::Next { after } = self.listing
            && reclamation.lend_listing()
        {
            self.listing = StoreListingState::Asked;
            out.push(ExchangeEffect::ListStore { after, limit: config.sweep_page });
        }
        if self.listing == StoreListingState::Over { CleanupStep::Nothing } else { CleanupStep::Store }
    }
}
