//! The bulk lane to a peer, as seen by the sender: the bytes in the lane, and the puts waiting for capacity.
//!
//! A peer with a slow disk refuses a push only after the bytes have crossed the network, or responds too late. Such
//! wasted bytes lower the lane's byte limit. Bytes that become durable, or a period without waste, raise it again. A
//! lane whose limit has reached zero takes one push at a time, with pauses.

use std::collections::VecDeque;

use blockraft_blocks::Multihash;
use blockraft_types::NodeId;

use crate::payloads::config::PayloadExchangeConfig;
use crate::payloads::status::BulkLaneStatus;

#[derive(Debug, Default)]
pub(crate) struct PeerPushQueue {
    bytes: u64,
    pushes: usize,
    /// The blocks queued until this lane has capacity, because their quorum may need this peer; in the order of their
    /// puts.
    pub(crate) waiting: VecDeque<Multihash>,
    skipped_bytes: u64,
    backoff: PushBackoff,
}

/// The backoff state of a lane after wasted pushes: those that the peer refused or didn't acknowledge in time.
#[derive(Debug, Default)]
struct PushBackoff {
    /// The number of bytes by which wasted pushes have lowered the lane's limit below `lane_bytes_max`.
    narrowed_bytes: u64,
    /// Whether a push was refused or timed out since the peer last stored one.
    is_doubtful: bool,
    /// The number of backoff pauses since the peer last stored a push. Determines the length of the next pause.
    pauses: u32,
    /// The tick until which no push may start on this lane.
    paused_until: u64,
    /// The tick at which the backoff ends, unless another push is refused or times out.
    until: u64,
}

impl PeerPushQueue {
    /// Whether a push of `length` bytes may start. Outside of a pause, an empty lane accepts a payload of any size.
    pub(crate) const fn has_capacity(&self, length: u32, now: u64, config: &PayloadExchangeConfig) -> bool {
        let width = config.lane_bytes_max - self.backoff.narrowed_bytes;
        self.backoff.paused_until <= now && (self.pushes == 0 || self.bytes + length as u64 <= width)
    }

    /// Whether the last push to the peer was recently refused or timed out, so that the next may fail too.
    pub(crate) const fn is_doubtful(&self) -> bool {
        self.backoff.is_doubtful
    }

    /// Records a push that the peer refused, or didn't acknowledge in time.
    pub(crate) fn wasted(&mut self, length: u32, now: u64, config: &PayloadExchangeConfig) {
        let backoff = &mut self.backoff;
        backoff.is_doubtful = true;
        backoff.narrowed_bytes = backoff.narrowed_bytes.saturating_add(length.into()).min(config.lane_bytes_max);
        if backoff.narrowed_bytes == config.lane_bytes_max {
            let pause = config.retry_ticks.max(1).saturating_mul(1 << backoff.pauses.min(DOUBLINGS_MAX));
            backoff.pauses = backoff.pauses.saturating_add(1);
            backoff.paused_until = now.saturating_add(pause);
        }
        // Keep the lane's lowered byte limit for at least two push timeouts after the pause, so that it doesn't expire
        // before the next push has had time to fail.
        backoff.until = now.max(backoff.paused_until).saturating_add(config.push_ticks_max.saturating_mul(2));
    }

    /// Records that a pushed payload is durable at the peer, which raises a lowered byte limit of the lane.
    pub(crate) fn kept(&mut self, length: u32) {
        let narrowed_bytes = self.backoff.narrowed_bytes.saturating_sub(length.div_ceil(KEPT_PER_WASTED).into());
        self.backoff = PushBackoff { narrowed_bytes, until: self.backoff.until, ..PushBackoff::default() };
    }

    /// Restores the lane's full byte limit.
    pub(crate) fn widen(&mut self) {
        self.backoff = PushBackoff::default();
    }

    pub(crate) fn tick(&mut self, now: u64) {
        if self.backoff.until <= now {
            self.widen();
        }
    }

    pub(crate) const fn take(&mut self, length: u32) {
        self.bytes += length as u64;
        self.pushes += 1;
    }

    pub(crate) const fn give_back(&mut self, length: u32) {
        self.bytes = self.bytes.saturating_sub(length as u64);
        self.pushes = self.pushes.saturating_sub(1);
    }

    pub(crate) const fn skip(&mut self, length: u32) {
        self.skipped_bytes += length as u64;
    }

    pub(crate) fn status(&self, peer: NodeId) -> BulkLaneStatus {
        BulkLaneStatus {
            peer,
            bytes: self.bytes,
            pushes: self.pushes,
            waiting: self.waiting.len(),
            skipped_bytes: self.skipped_bytes,
        }
    }
}

/// How many bytes the peer must store to restore one byte of the lane limit that a failed push took away.
const KEPT_PER_WASTED: u32 = 4;

/// The maximum number of times that the backoff pause doubles, starting from `retry_ticks`.
const DOUBLINGS_MAX: u32 = 3;
