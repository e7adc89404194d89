//! Responds to the requests of a backup.

use blockraft_blocks::Multihash;
use blockraft_node_core::tiering::TieringError;
use blockraft_protocol::client::{DumpOperation, DumpResult};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::oneshot;

use crate::audit::records::AuditRecords;
use crate::dump::open::DumpWorkerRequest;
use crate::node::Node;
use crate::read::read_error::ReadError;

impl Node {
    /// Handles a backup client's request. A catalog dump includes every write that was acknowledged before its first
    /// page was requested.
    ///
    /// For administrators only: the pages contain the records of tokens, and deleted blocks can be read.
    ///
    /// # Errors
    /// See [`ReadError`]. During a [catalog alarm](Self::catalog_audit), a member serves pages only if the alarm names
    /// other members and its own catalog has passed the recount.
    pub async fn dump(&self, operation: DumpOperation) -> Result<DumpResult, ReadError> {
        let dumps = &self.shared.dumps;
        let reader = &self.shared.reader;
        match operation {
            DumpOperation::Page { dump, number } => {
                if number == 0 {
                    reader.apply_read_index(reader.deadline()).await?;
                }
                if !reader.read_aside(AuditRecords::read).await?.value.trusts(self.shared.identity.node) {
                    dumps.close(dump);
                    return Err(ReadError::Storage { what: "its catalog may be wrong; see `blockraft status`".into() });
                }
                if number == 0 {
                    dumps.open(dump)?;
                }
                let (reply, page) = oneshot::channel();
                dumps.call(dump, DumpWorkerRequest::Page { number, reply });
                let Ok(page) = page.await else { return Ok(DumpResult::Closed) };
                page.map(DumpResult::Page).map_err(|error| ReadError::Storage { what: error.to_string() })
            }
            DumpOperation::Blocks { dump, blocks } => {
                dumps.call(dump, DumpWorkerRequest::KeepOpen);
                let copy = |(name, length): (Multihash, u32)| async move {
                    Ok(self.stored_copy(name).await?.filter(|bytes| bytes.len() == length as usize))
                };
                let has_bucket = reader.rows.tier().is_ok_and(|tier| tier.value.is_some_and(|tier| tier.is_in_use()));
                let reads = if has_bucket { COLD_READS_MAX } else { 1 };
                stream::iter(blocks).map(copy).buffered(reads).try_collect().await.map(DumpResult::Blocks)
            }
            DumpOperation::Close { dump } => {
                dumps.close(dump);
                Ok(DumpResult::Closed)
            }
            _ => Ok(DumpResult::Closed),
        }
    }

    /// Reads a block from this node's store, even if it is no longer in the catalog, or else from the bucket. A bucket
    /// failure is an error; a damaged pack yields `None`.
    async fn stored_copy(&self, name: Multihash) -> Result<Option<Bytes>, ReadError> {
        let reader = &self.shared.reader;
        let deadline = reader.deadline();
        if let Some(block) = reader.vouched_copy(name, deadline).await {
            return Ok(Some(block.bytes().clone()));
        }
        let is_gone = || async move {
            let asking = Box::pin(self.is_gone_from_pack(name));
            reader.cache.while_moving(deadline, reader.limits.request_timeout, asking).await == Some(true)
        };
        // If the block's pack is known to be damaged, read only the local copy. A normal read would also wait for the
        // peers to supply the block, which would take too long when repeated for every block of the pack.
        let is_suspect = reader.rows.located(&name).is_ok_and(|at| at.is_some_and(|at| at.pack.is_damaged));
        let copy = if is_suspect && is_gone().await {
            reader.copy(name, reader.deadline()).await
        } else {
            reader.copy_or_cold(name, reader.deadline()).await
        };
        if matches!(copy, Err(ReadError::Bucket { .. })) && is_gone().await {
            return Ok(None);
        }
        Ok(copy?.map(|block| block.into_bytes()))
    }

    /// Whether the cluster's bucket prefix is reachable but has no intact copy of a packed block.
    async fn is_gone_from_pack(&self, name: Multihash) -> bool {
        let reader = &self.shared.reader;
        let Some(tier) = reader.rows.tier().ok().and_then(|tier| tier.value) else { return false };
        let Ok(prefix) = reader.bucket.prefix(&tier).await else { return false };
        let read = Box::pin(blockraft_node_core::tiering::read(reader, &reader.rows, &reader.bucket.gauge, name)).await;
        matches!(read, Err(TieringError::Damaged { .. })) && prefix.check_marker().await.is_ok()
    }
}

/// The maximum number of concurrent block reads per backup request, if there is a bucket. Adjacent blocks in a pack
/// share a GET only if they are read at the same time.
const COLD_READS_MAX: usize = 512;
