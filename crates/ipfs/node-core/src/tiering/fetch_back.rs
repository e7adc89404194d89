//! While a bucket is being detached, each member stores a copy of every packed block.
//!
//! A member reports that it has every block only after compacting its log past `BeginDetach`, so that a power failure
//! can't return it to a state in which it evicts local copies. A membership change invalidates all these reports.

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::tiering::{CommandPosition, TieredBlock};
use futures::future::try_join_all;

use crate::tiering::error::TieringError;
use crate::tiering::gather::spans;
use crate::tiering::prefix::BucketPrefix;
use crate::tiering::tiering_context::{IDLE, PauseBeats, TieringTaskRound};

#[derive(Debug, Default)]
pub(crate) struct BlockFetcher {
    /// The log position of the detach command, and the last pack up to which all blocks have been fetched back since. A
    /// failed attempt resumes from there.
    done: (CommandPosition, CommandPosition),
}

impl BlockFetcher {
    pub(crate) async fn round(&mut self, round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
        let since = round.tier.since;
        if *round.work.fetched_back.lock() == Some(since) {
            return Ok(IDLE);
        }
        if !round.policy.has_space_for(&round.host.rows().state()) {
            return Err(TieringError::NoSpace);
        }
        // Wait until the log is compacted past the detach command. Otherwise a power cut could take the catalog back to
        // a state that allows evictions.
        if round.member.want_compaction(since.index()).await? < since.index() {
            return Ok(1);
        }
        let mut after = if self.done.0 == since { self.done.1 } else { CommandPosition::ZERO };
        let mut prefix = None;
        let mut lacking = None;
        loop {
            let packs = round.host.scan(move |rows| rows.packs(after, LIST_LIMIT_MAX)).await?;
            let Some(last) = packs.last() else { break };
            after = last.id;
            for pack in packs.iter().filter(|pack| pack.live.blocks > 0) {
                round.tier_now()?;
                lacking = lacking.or(fetch_pack(round, &mut prefix, pack.id).await?);
                if lacking.is_none() {
                    self.done = (since, pack.id);
                }
            }
        }
        if let Some(name) = lacking {
            return Err(TieringError::NoCopy { name });
        }
        *round.work.fetched_back.lock() = Some(since);
        Ok(IDLE)
    }
}

/// Stores a local copy of each block of the pack `id` that lacks one. Returns a block of which no intact copy was
/// found, if any. Opens `prefix` only if a block has to be fetched.
pub(crate) async fn fetch_pack(
    round: &TieringTaskRound<'_>,
    prefix: &mut Option<BucketPrefix>,
    id: CommandPosition,
) -> Result<Option<Multihash>, TieringError> {
    let mut after = None;
    let mut lacking = None;
    loop {
        let page = round.host.scan(move |rows| rows.contents(Some(id), after.as_ref())).await?.value;
        let Some(last) = page.last() else { return Ok(lacking) };
        after = Some(*last);
        let mut missing: Vec<TieredBlock> = Vec::new();
        for span in spans(&page) {
            // Verify the hashes of existing copies too, since after a detach the pack won't be there to repair them.
            let copies = round.member.copies(&span.iter().map(|block| block.name).collect::<Vec<_>>()).await?;
            missing.extend(span.iter().zip(copies).filter(|(_, copy)| copy.is_none()).map(|(block, _)| block));
        }
        for span in spans(&missing) {
            let prefix = match prefix {
                Some(prefix) => prefix,
                None => prefix.insert(round.prefix().await?),
            };
            let copies = round.collect(prefix, span, lacking.is_some()).await?;
            for (block, _) in span.iter().zip(&copies).filter(|(_, copy)| copy.is_none()) {
                lacking = lacking.or(round.host.rows().located(&block.name)?.map(|_| block.name));
            }
            let copies: Vec<_> = copies.into_iter().flatten().collect();
            for group in copies.chunks(KEPT_AT_ONCE) {
                try_join_all(group.iter().map(|block| round.member.keep(block.clone()))).await?;
            }
        }
    }
}

/// The maximum number of fetched blocks that are written to the local store concurrently. It is below the data plane's
/// limit on concurrent repairs.
const KEPT_AT_ONCE: usize = 128;
