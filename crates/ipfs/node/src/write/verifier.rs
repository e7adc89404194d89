//! Hashes received blocks in groups, away from latency-sensitive tasks. Only small inputs are hashed in the caller's
//! task: always if they are very small, and otherwise only if there is nothing to group them with.
//!
//! SIMD lanes hash a group faster than its blocks one by one. But no block waits for a full group: the next group
//! gathers while the previous group is hashed, and so grows with the load.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::block::BlockVerifyError;
use blockraft_blocks::{Block, Multihash};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::runtime;
use crate::write::put_timer::PutTimer;

/// Bytes, with the multihash claimed by their sender.
pub(crate) type ClaimedBlock = (Multihash, Bytes);

/// Verifies that the bytes of blocks match their multihashes.
///
/// Clones share one queue and its hashing threads.
#[derive(Clone, Debug)]
pub struct HashVerifier {
    shared: Arc<VerifierState>,
}

#[derive(Debug)]
struct VerifierState {
    queue: Mutex<VerifyQueue>,
    /// The maximum number of threads that hash at once. It is half the cores, because with a thread for every core,
    /// groups would shrink to single blocks.
    threads_max: usize,
    timer: Arc<PutTimer>,
}

#[derive(Debug, Default)]
struct VerifyQueue {
    waiting: VecDeque<VerifyRequest>,
    threads: usize,
    /// The arrival time of the most recent request that wasn't quick to hash.
    asked_at: Option<Instant>,
}

#[derive(Debug)]
struct VerifyRequest {
    claimed: Vec<ClaimedBlock>,
    reply: oneshot::Sender<Vec<Result<Block, BlockVerifyError>>>,
}

impl Default for HashVerifier {
    fn default() -> Self {
        Self::new()
    }
}

impl HashVerifier {
    /// Creates a verifier with its own queue and timer.
    #[must_use]
    pub fn new() -> Self {
        Self::timed_by(Arc::default())
    }

    /// Creates a verifier that records its latencies in the `hash` stage of `timer`.
    pub(crate) fn timed_by(timer: Arc<PutTimer>) -> Self {
        let cores = runtime::cores();
        Self { shared: Arc::new(VerifierState { queue: Mutex::default(), threads_max: (cores / 2).max(1), timer }) }
    }

    /// Hashes each input, and returns the verified block or a mismatch error for each, in the order given. Returns
    /// `None` if the runtime is shutting down.
    ///
    /// The queue has no limit of its own: callers hold the bytes anyway, and so limit its length. Cancellation leaves
    /// nothing behind.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub async fn verify(&self, claimed: Vec<ClaimedBlock>) -> Option<Vec<Result<Block, BlockVerifyError>>> {
        let begun = Instant::now();
        let verified = self.hash(claimed).await;
        self.shared.timer.hash.end(begun);
        verified
    }

    async fn hash(&self, claimed: Vec<ClaimedBlock>) -> Option<Vec<Result<Block, BlockVerifyError>>> {
        if is_quick(&claimed) || self.shared.queue().is_isolated(&claimed, Instant::now()) {
            return Some(Block::verify_many(claimed));
        }
        let (reply, verified) = oneshot::channel();
        let is_thread_wanted = {
            let mut queue = self.shared.queue();
            queue.waiting.push_back(VerifyRequest { claimed, reply });
            let is_wanted = queue.threads < self.shared.threads_max;
            queue.threads += usize::from(is_wanted);
            is_wanted
        };
        if is_thread_wanted {
            let shared = Arc::clone(&self.shared);
            drop(runtime::spawn_blocking(move || shared.work()));
        }
        verified.await.ok()
    }
}

impl VerifierState {
    /// Hashes until the queue is empty.
    fn work(&self) {
        while let Some(group) = self.next_group() {
            let lengths: Vec<usize> = group.iter().map(|question| question.claimed.len()).collect();
            let (claimed, replies): (Vec<_>, Vec<_>) =
                group.into_iter().map(|VerifyRequest { claimed, reply }| (claimed, reply)).unzip();
            let mut verified = Block::verify_many(claimed.into_iter().flatten().collect()).into_iter();
            for (reply, length) in replies.into_iter().zip(lengths) {
                // The caller may have given up.
                let _ = reply.send(verified.by_ref().take(length).collect());
            }
        }
    }

    /// Takes the next group of waiting requests, with as many blocks as are worth hashing together. Returns `None` if
    /// the queue is empty, and the thread must then exit.
    fn next_group(&self) -> Option<Vec<VerifyRequest>> {
        let mut queue = self.queue();
        let mut group = Vec::new();
        let mut blocks = 0;
        while blocks < GROUP_BLOCKS_MAX
            && let Some(question) = queue.waiting.pop_front()
        {
            if !question.reply.is_closed() {
                blocks += question.claimed.len();
                group.push(question);
            }
        }
        if group.is_empty() {
            queue.threads -= 1;
            return None;
        }
        Some(group)
    }

    fn queue(&self) -> MutexGuard<'_, VerifyQueue> {
        // The queue is only changed by statements that can't panic.
        self.queue.lock()
    }
}

impl VerifyQueue {
    /// Records the arrival of a request, and returns whether to hash it in the caller's task: it is small, and there is
    /// nothing to group it with.
    fn is_isolated(&mut self, claimed: &[ClaimedBlock], now: Instant) -> bool {
        let is_quiet = self.asked_at.replace(now).is_none_or(|asked_at| now - asked_at >= ISOLATED_PAUSE);
        is_quiet && self.threads == 0 && bytes_of(claimed) <= ISOLATED_BYTES_MAX
    }
}

fn bytes_of(claimed: &[ClaimedBlock]) -> usize {
    claimed.iter().map(|(_, bytes)| bytes.len()).sum()
}

/// Whether the input is so quick to hash that a switch to another thread isn't worth it.
fn is_quick(claimed: &[ClaimedBlock]) -> bool {
    let bytes = bytes_of(claimed);
    bytes < OFFLOAD_BYTES_MIN
        || bytes < OFFLOAD_IN_HARDWARE_BYTES_MIN && claimed.iter().all(|(name, _)| name.hash_code().is_in_hardware())
}

/// The minimum input size that is hashed on another thread. Hashing this much in software takes about a tenth of a
/// millisecond.
const OFFLOAD_BYTES_MIN: usize = 16 << 10;

/// Replaces `OFFLOAD_BYTES_MIN` if the CPU has instructions for the hash function. A 256 KiB chunk and its envelope
/// stay below it.
const OFFLOAD_IN_HARDWARE_BYTES_MIN: usize = 272 << 10;

/// A request that arrives after an idle time of at least `ISOLATED_PAUSE`, and has at most `ISOLATED_BYTES_MAX` bytes,
/// is hashed in the caller's task. The two thread switches would take about as long as the hash.
const ISOLATED_PAUSE: Duration = Duration::from_millis(1);
const ISOLATED_BYTES_MAX: usize = 32 << 10;

/// The maximum number of blocks that are hashed together: twice the number of lanes of the widest SIMD vectors.
const GROUP_BLOCKS_MAX: usize = 32;

#[cfg(test)]
mod tests;
