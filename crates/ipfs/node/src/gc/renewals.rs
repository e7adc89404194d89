//! Resets the GC age of blocks before they are reported as present to a client that puts them or has an import open.

use std::collections::BTreeSet;

use blockraft_blocks::Multihash;
use blockraft_catalog::{DagCommand, Names};
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::LogIndex;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::mpsc;
use tracing::debug;

use crate::read::reader::BlockRenewalRequest;
use crate::write::writer::CommandWriter;

/// Serves requests to reset the GC age of blocks. All waiting requests are merged into shared commands.
pub(crate) async fn renew_blocks(mut queue: mpsc::Receiver<BlockRenewalRequest>, writer: CommandWriter) {
    let mut round = Vec::new();
    while queue.recv_many(&mut round, ROUND_REQUESTERS_MAX).await != 0 {
        round.retain(|renewal: &BlockRenewalRequest| !renewal.requester.is_closed());
        let names: BTreeSet<Multihash> = round.iter().flat_map(|renewal| renewal.names.iter().copied()).collect();
        let names: Vec<Multihash> = names.into_iter().collect();
        let renewed = match renew(&names, &writer).await {
            Ok(index) => Some(index),
            Err(error) => {
                debug!(error = &error as &dyn core::error::Error, "blocks_not_renewed");
                None
            }
        };
        for BlockRenewalRequest { requester, .. } in round.drain(..) {
            // Ignore a failed send: the client may have stopped waiting for the renewal.
            let _ = requester.send(renewed);
        }
    }
}

async fn renew(names: &[Multihash], writer: &CommandWriter) -> Result<LogIndex, WriteError> {
    let renewed = stream::iter(Names::lists(names)).map(async |names| {
        let done = writer.run(DagCommand::Renew { names }).await?;
        Ok(done.settled.position.index)
    });
    // Submit the commands concurrently, so that they are batched into a few log entries.
    renewed.buffer_unordered(LISTS_MAX).try_fold(LogIndex::ZERO, async |last, index| Ok(last.max(index))).await
}

/// The maximum number of renewal requests queued for the next batch. Further callers wait until the queue has capacity.
pub(crate) const RENEWALS_MAX: usize = 64;

/// The maximum number of renewal requests that are merged into one batch.
const ROUND_REQUESTERS_MAX: usize = 64;

/// The maximum number of `Renew` commands in flight at a time.
const LISTS_MAX: usize = 64;
