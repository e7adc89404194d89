//! Copies the DAGs below roots from the Kubo nodes into the cluster, for many pins at once.

use std::collections::BTreeSet;

use blockraft_blocks::{Cid, CidTarget, Codec, Multihash};
use blockraft_client::{Consistency, PinExtent};
use blockraft_files::dag::links::{LinksLimits, links};
use futures::{StreamExt, stream};
use tokio::sync::watch;

use crate::exit::{CliExitCode, CommandError, causes};
use crate::file_failure::file_failure;
use crate::migration::block_copier::{BATCH, BlockCopier, MigrationRunMode};
use crate::migration::sources::{BlockSearch, FetchFailure, KuboSources};

#[derive(Debug)]
pub(crate) struct DagCopier<'a> {
    pub(crate) sources: KuboSources,
    copier: &'a BlockCopier<'a>,
    /// The blocks being copied, at most [`CLAIMED_MAX`]. Pins that share a block wait for each other, so it is fetched
    /// once.
    claimed: watch::Sender<BTreeSet<Multihash>>,
}

/// An error that stops the work on a pin.
#[derive(Debug)]
pub(crate) enum DagCopyError {
    Postponed,
    Command(CommandError),
}

struct PinCopyWalk<'a> {
    wanted: Vec<Cid>,
    extent: PinExtent,
    search: &'a BlockSearch,
    /// The first problem found during the walk that prevents pinning the DAG.
    obstacle: Option<String>,
}

impl From<CommandError> for DagCopyError {
    fn from(failure: CommandError) -> Self {
        Self::Command(failure)
    }
}

impl<'a> DagCopier<'a> {
    pub(crate) fn new(sources: KuboSources, copier: &'a BlockCopier<'a>) -> Self {
        Self { sources, copier, claimed: watch::Sender::default() }
    }

    /// Fetches the `wanted` blocks that the cluster lacks and, for a recursive pin, their descendants. Returns the
    /// first reason why the DAG can't be pinned, if any.
    ///
    /// A dry run also follows the links of blocks that the cluster has, because it adds no pin that would report
    /// missing descendants.
    pub(crate) async fn fetch(
        &self,
        wanted: Vec<Cid>,
        extent: PinExtent,
        search: &BlockSearch,
    ) -> Result<Option<String>, DagCopyError> {
        let mut walk = PinCopyWalk { wanted, extent, search, obstacle: None };
        let mut seen = BTreeSet::new();
        while !walk.wanted.is_empty() {
            if seen.len() > SEEN_MAX {
                seen.clear();
            }
            let mut batch = Vec::new();
            for cid in walk.wanted.split_off(walk.wanted.len().saturating_sub(BATCH)) {
                match cid.target() {
                    CidTarget::Inline(bytes) => walk.follow(&cid, bytes),
                    CidTarget::Stored(name) if seen.insert((*name, cid.codec())) => batch.push((*name, cid.clone())),
                    CidTarget::Stored(_) => {}
                }
            }
            let names: Vec<Multihash> = batch.iter().map(|(name, _)| *name).collect();
            self.claim(&names).await;
            let carried = self.carry(&names, batch, &mut walk).await;
            self.claimed.send_modify(|claimed| claimed.retain(|name| !names.contains(name)));
            carried?;
        }
        Ok(walk.obstacle)
    }

    /// Reserves the blocks for this pin to copy. All are reserved atomically, so that two pins can't deadlock.
    async fn claim(&self, names: &[Multihash]) {
        let mut changes = self.claimed.subscribe();
        let take = |claimed: &mut BTreeSet<Multihash>| {
            let is_free =
                claimed.len() + names.len() <= CLAIMED_MAX && !names.iter().any(|name| claimed.contains(name));
            if is_free {
                claimed.extend(names);
            }
            is_free
        };
        while !self.claimed.send_if_modified(take) && changes.changed().await.is_ok() {}
    }

    async fn carry(
        &self,
        names: &[Multihash],
        batch: Vec<(Multihash, Cid)>,
        walk: &mut PinCopyWalk<'_>,
    ) -> Result<(), DagCopyError> {
        let looks_below = self.copier.effect == MigrationRunMode::DryRun && walk.extent == PinExtent::Recursive;
        let mut absent = Vec::new();
        for ((name, cid), is_present) in batch.into_iter().zip(self.copier.has(names).await?) {
            if self.copier.is_left_out(&name) {
                walk.obstacle.get_or_insert_with(|| self.copier.missing_reason(&cid));
            } else if !is_present {
                absent.push((name, cid));
            } else if looks_below && cid.codec() != Codec::RAW {
                let found = self.copier.client.get(name, Consistency::Confirmed).await;
                match found.map_err(|error| file_failure(format_args!("reading block {cid}"), &error))? {
                    Some(block) => walk.follow(&cid, block.bytes()),
                    None => absent.push((name, cid)),
                }
            }
        }
        let search = walk.search;
        let mut blocks = Vec::new();
        let ask = |(name, cid): (Multihash, Cid)| async move { (self.sources.block(&cid, search).await, name, cid) };
        let mut responses = stream::iter(absent).map(ask).buffer_unordered(REQUESTS_MAX);
        while let Some((response, name, cid)) = responses.next().await {
            match response {
                Ok(block) => {
                    walk.follow(&cid, block.bytes());
                    blocks.push(block);
                }
                Err(FetchFailure::Refused(reasons)) => {
                    self.copier.leave_out_refused(name, &cid, &reasons);
                    walk.obstacle.get_or_insert_with(|| self.copier.missing_reason(&cid));
                }
                Err(FetchFailure::Postponed) => {
                    drop(responses);
                    self.copier.put(blocks).await?;
                    return Err(DagCopyError::Postponed);
                }
                Err(FetchFailure::AllGone(reason)) => {
                    let message = format!("fetching block {cid}: {reason}");
                    let hint = "fix that, and repeat the command: it continues where it stopped";
                    return Err(CommandError::new(CliExitCode::Failed, message).hint(hint).into());
                }
            }
        }
        Ok(self.copier.put(blocks).await?)
    }
}

impl PinCopyWalk<'_> {
    fn follow(&mut self, cid: &Cid, bytes: &[u8]) {
        if self.extent == PinExtent::Recursive {
            match links(cid.codec(), bytes, LinksLimits::WIDE) {
                Ok(links) => self.wanted.extend(links),
                Err(error) => _ = self.obstacle.get_or_insert_with(|| format!("block {cid}: {}", causes(&error))),
            }
        }
    }
}

/// The maximum number of blocks in memory at a time.
const CLAIMED_MAX: usize = 3 * BATCH;

/// The maximum number of blocks that one pin fetches at a time.
const REQUESTS_MAX: usize = 16;

/// The maximum number of visited blocks that a walk remembers. Visiting a forgotten block again only costs time.
const SEEN_MAX: usize = 1 << 14;
