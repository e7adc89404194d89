//! Answers the requests of a backup.

use blockraft_blocks::Multihash;
use blockraft_wire::client::{DumpAnswer, DumpOperation};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::oneshot;

use crate::dump::open::Call;
use crate::node::Node;
use crate::read::read_error::ReadError;

impl Node {
    /// Carries out a request of a backup. A dump has every write that was acknowledged before its first page.
    ///
    /// For administrators only: pages have the records of tokens, and blocks may be deleted ones.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn dump(&self, operation: DumpOperation) -> Result<DumpAnswer, ReadError> {
        let (dumps, reader) = (&self.shared.dumps, &self.shared.reader);
        match operation {
            DumpOperation::Page { dump, number } => {
                if number == 0 {
                    reader.apply_read_index(reader.deadline()).await?;
                    dumps.open(dump)?;
                }
                let (answer, page) = oneshot::channel();
                dumps.call(dump, Call::Page { number, answer });
                let Ok(page) = page.await else { return Ok(DumpAnswer::Closed) };
                page.map(DumpAnswer::Page).map_err(|error| ReadError::Storage { what: error.to_string() })
            }
            DumpOperation::Blocks { dump, blocks } => {
                dumps.call(dump, Call::KeepOpen);
                let copy = |(name, length): (Multihash, u32)| async move {
                    Ok(self.stored_copy(name).await?.filter(|bytes| bytes.len() == length as usize))
                };
                let has_bucket = reader.rows.tier().is_ok_and(|tier| tier.value.is_some_and(|tier| tier.is_in_use()));
                let reads = if has_bucket { COLD_READS_MAX } else { 1 };
                stream::iter(blocks).map(copy).buffered(reads).try_collect().await.map(DumpAnswer::Blocks)
            }
            DumpOperation::Close { dump } => {
                dumps.close(dump);
                Ok(DumpAnswer::Closed)
            }
            _ => Ok(DumpAnswer::Closed),
        }
    }

    /// The bytes on this node, whether or not the block has a row, or in the bucket.
    async fn stored_copy(&self, name: Multihash) -> Result<Option<Bytes>, ReadError> {
        let reader = &self.shared.reader;
        let deadline = reader.deadline();
        if let Some(block) = reader.vouched_copy(name, deadline).await {
            return Ok(Some(block.bytes().clone()));
        }
        Ok(reader.copy_or_cold(name, deadline).await?.map(|block| block.into_bytes()))
    }
}

/// Concurrent reads of one request: each cold block may cost a request to the bucket.
const COLD_READS_MAX: usize = 32;
