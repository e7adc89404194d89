//! Reads the blocks for a native client's get request.

use blockraft_node::{BucketPhase, ReadBatch, ReadError};
use blockraft_protocol::client::GetResult;
use futures::future::join_all;

use crate::native::served_node::ServedNode;

/// Reads the first `count` blocks of a batch. Stops early after a bucket failure, so that the response still arrives in
/// time.
pub(crate) async fn first_blocks(
    served: &ServedNode,
    batch: &ReadBatch,
    count: usize,
) -> Result<Vec<GetResult>, ReadError> {
    // With a bucket, read blocks concurrently, so that neighbouring blocks of a pack can share one bucket request.
    let has_bucket = count > 1 && served.node.bucket_status().phase != BucketPhase::None;
    let at_once = if has_bucket { READS_MAX } else { 1 };
    let mut found = Vec::with_capacity(count);
    let mut has_failed = false;
    while found.len() < count && !has_failed {
        let indexes = found.len()..count.min(found.len() + at_once);
        // The node needn't verify the hash here, because the client does.
        for read in join_all(indexes.map(|index| batch.read_vouched(index))).await {
            found.push(match read {
                Ok(Some(block)) => GetResult::Present(block.bytes().clone()),
                Ok(None) => GetResult::Unreadable,
                Err(error @ (ReadError::NoCopy { multihash } | ReadError::Bucket { multihash, .. })) => {
                    has_failed |= matches!(error, ReadError::Bucket { .. });
                    served.read_failures.note(Some(multihash), &error);
                    GetResult::Unreadable
                }
                Err(error) => return Err(error),
            });
        }
    }
    Ok(found)
}

/// The maximum number of concurrent reads for one get. It covers all blocks in a request of `blockraft-client`.
const READS_MAX: usize = 64;
