//! Extends a request's deadline while the node makes progress: replicating a put to its peers, or transferring blocks
//! to or from the bucket.

use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use blockraft_protocol::client::{
    InspectionRequest, InspectionResult, PutProgress, PutProgressRequest, UnverifiedBlock,
};
use blockraft_types::NodeId;
use futures::future::maybe_done;
use tokio::time::{Instant, sleep, sleep_until};

use crate::attempts::RetryState;
use crate::dial::MemberConnection;
use crate::typed_request::TypedRequest;

/// Resolves when `overdue` has resolved and the deadline of `attempts` has passed. Meanwhile the deadline is extended
/// while blocks travel from the node to its peers, or from the bucket to the node, and while a put waits for uploads.
///
/// The node's byte count includes the blocks of other puts on the same links, so the extension is limited by the size
/// of this put.
pub(crate) async fn until_stalled(
    link: &dyn MemberConnection,
    node: NodeId,
    operation: &impl TypedRequest,
    attempts: &mut RetryState,
    overdue: impl Future<Output = ()>,
) {
    // Find the operation's blocks, and whether bucket reads may extend its deadline. They may not if this node has
    // already failed the request: other readers' traffic would prolong a request that keeps failing.
    let blocks = operation.blocks();
    let reads = operation.reads_blocks() && !attempts.doubts(node);
    let bytes: u64 = blocks.iter().map(|block| block.bytes.len() as u64).sum();
    let delay_max = Duration::from_secs(bytes / BYTES_PER_SECOND_MIN).min(DELAY_MAX);
    let mut overdue = pin!(maybe_done(overdue));
    loop {
        let deadline = attempts.deadline();
        let ended = async {
            overdue.as_mut().await;
            sleep_until(deadline).await;
        };
        tokio::select! {
            biased;
            () = ended => return,
            () = until_step(link, blocks, deadline), if bytes >= STEP_BYTES => {
                attempts.extend(Instant::now() + STEP_TIME_MAX, delay_max);
            }
            () = until_bucket_step(link, deadline, reads), if reads || !blocks.is_empty() => {
                attempts.extend(Instant::now() + STEP_TIME_MAX, BUCKET_DELAY_MAX);
            }
        }
    }
}

/// Resolves when the node's peers have received [`STEP_BYTES`] while the put waited for them.
async fn until_step(link: &dyn MemberConnection, blocks: &[UnverifiedBlock], deadline: Instant) {
    sleep_until(deadline.checked_sub(STEP_TIME_MAX).unwrap_or(deadline)).await;
    let sample = blocks.iter().step_by(blocks.len().div_ceil(NAMES_MAX).max(1));
    let request = PutProgressRequest { multihashes: sample.map(|block| block.multihash).collect() };
    let Ok(frame) = request.encode() else { return pending().await };
    let (head, tail) = frame.into_parts();
    let mut lowest = u64::MAX;
    loop {
        sleep(QUERY_INTERVAL).await;
        let Ok((header, body)) = link.request(head.clone(), tail.clone()).await else { continue };
        let Ok(progress) = PutProgress::decode_parts(header, body) else { return pending().await };
        let Some(delivered) = progress.delivered_bytes else {
            lowest = u64::MAX;
            continue;
        };
        // Measure progress from the lowest byte count seen, because the count drops when the node loses a connection to
        // a peer.
        lowest = lowest.min(delivered);
        if delivered - lowest >= STEP_BYTES {
            return;
        }
    }
}

/// Resolves when the node has read another [`STEP_BYTES`] from its bucket or, for a put, when the node reports that
/// puts are waiting for uploads to the bucket.
async fn until_bucket_step(link: &dyn MemberConnection, deadline: Instant, reads: bool) {
    sleep_until(deadline.checked_sub(STEP_TIME_MAX).unwrap_or(deadline)).await;
    let mut first = None;
    loop {
        sleep(QUERY_INTERVAL).await;
        let Ok(frame) = InspectionRequest::Bucket.encode() else { return pending().await };
        let (head, tail) = frame.into_parts();
        let Ok((head, tail)) = link.request(head, tail).await else { continue };
        let read_bytes = match InspectionResult::decode_parts(head, tail) {
            Ok(InspectionResult::Bucket(status)) if !reads => match (status.paces_puts, status.local_bytes) {
                (true, _) => return,
                (false, Some(_)) => continue,
                (false, None) => None,
            },
            Ok(InspectionResult::Bucket(status)) if status.cold_blocks > 0 => Some(status.traffic.read_bytes),
            _ => None,
        };
        let Some(read_bytes) = read_bytes else { return pending().await };
        if read_bytes.saturating_sub(*first.get_or_insert(read_bytes)) >= STEP_BYTES {
            return;
        }
    }
}

/// The maximum extension of one request's deadline for bucket transfers. A limit is needed because the counted bytes
/// may belong to other readers.
pub(crate) const BUCKET_DELAY_MAX: Duration = Duration::from_secs(3_600);

/// The minimum number of transferred bytes that counts as progress: far more than an idle connection sends. A put
/// smaller than this gets no deadline extension.
const STEP_BYTES: u64 = 64 << 10;

/// How long a put may continue after its last progress. With packet loss, a link may stall for seconds; and after the
/// last byte, the node may take 10 s to commit the log entry.
const STEP_TIME_MAX: Duration = Duration::from_secs(20);

/// The minimum transfer rate, in bytes per second, for which a put's deadline is extended. It is low because a put's
/// copies share a link with each other and with other puts.
const BYTES_PER_SECOND_MIN: u64 = 4 << 10;

/// The maximum extension of a put's deadline while the node replicates the blocks to its peers. By then the node has
/// given up on the put.
const DELAY_MAX: Duration = Duration::from_secs(600);

/// The pause before each query that asks the node how a slow request is progressing.
const QUERY_INTERVAL: Duration = Duration::from_secs(2);

/// The maximum number of multihashes in a progress query. Queries stay small so that the client doesn't mistake them
/// for a block transfer on its own connection.
const NAMES_MAX: usize = 16;
