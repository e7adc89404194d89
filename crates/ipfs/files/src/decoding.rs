//! Decodes and encodes large blocks on blocking threads, a few at a time.

use std::future::pending;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::pin;

use blockraft_blocks::Codec;
use futures::future::{Either, select};
use tokio::sync::{Semaphore, oneshot};

use crate::offload::{SHORT_BYTES_MAX, offload, runtime};

/// Runs `work`, which decodes or encodes `cost` bytes: on the calling thread if `cost` is small, and otherwise on a
/// blocking thread.
///
/// A decoded value takes many times the memory of its block. The limit on concurrent work bounds that memory, provided
/// that `work` drops the value and returns something smaller.
pub async fn decode_offloaded<T: Send + 'static>(cost: usize, work: impl FnOnce() -> T + Send + 'static) -> T {
    let Some(runtime) = runtime().filter(|_| cost > SHORT_BYTES_MAX) else { return work() };
    let (mut sender, receiver) = oneshot::channel();
    // Decode in a separate task. The caller may be an HTTP response body, which isn't polled while its client stalls,
    // and would then keep the permits that limit concurrent decoding.
    runtime.spawn(async move {
        let permits = DECODING.acquire_many(cost.clamp(COST_MIN, COST_MAX) as u32);
        let permits = match select(pin!(permits), pin!(sender.closed())).await {
            Either::Left((permits, _)) => permits,
            Either::Right(_) => return,
        };
        let done = offload(move || catch_unwind(AssertUnwindSafe(work))).await;
        drop(permits);
        let _cancelled = sender.send(done);
    });
    match receiver.await {
        Ok(done) => done.unwrap_or_else(|panic| resume_unwind(panic)),
        // The task was dropped without a result, so the runtime is shutting down. Wait until it drops this task too.
        Err(_) => pending().await,
    }
}

/// Estimates how many bytes must be parsed to find a block's links. The file data in a leaf isn't parsed, so it doesn't
/// count.
#[must_use]
pub fn decoding_cost(codec: Codec, block: &[u8]) -> usize {
    match (codec, block) {
        (Codec::RAW, _) => 0,
        // The block starts with the dag-pb data field (key 0x0a). Read the field's varint length, and subtract it from
        // the cost.
        (Codec::DAG_PB, [0x0a, rest @ ..]) => {
            let digits = rest.iter().take(4).position(|byte| *byte < 0x80).map_or(0, |last| last + 1);
            let data = rest.iter().take(digits).rev().fold(0, |sum: usize, byte| (sum << 7) | usize::from(byte & 0x7f));
            block.len().saturating_sub(data)
        }
        _ => block.len(),
    }
}

/// The maximum number of bytes that the process decodes concurrently. A larger block is decoded on its own.
const COST_MAX: usize = 2 << 20;

/// The minimum cost charged per decoding job, so that at most eight run at once.
const COST_MIN: usize = COST_MAX / 8;

static DECODING: Semaphore = Semaphore::const_new(COST_MAX);
