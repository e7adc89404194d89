//! Simulates one direction of a slow or lossy line.
//!
//! Computes when a datagram arrives, or that the datagram is lost. The line has the parts of a real network path, in
//! the same order: a router with a bounded queue, a wire with limited bandwidth and loss, and a distance.

use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::time::Instant;

/// The properties of a line, in each direction.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LineOptions {
    /// The delay of a datagram.
    pub delay: Duration,
    /// The maximum addition to the delay.
    ///
    /// Datagrams keep their order.
    pub jitter: Duration,
    /// The share of lost datagrams, from 0 to 1.
    pub loss: f64,
    /// The bandwidth, including headers of IP and UDP; `None` is unlimited.
    pub bits_per_second: Option<u64>,
    /// How many bytes the router queues for the wire; further datagrams are dropped.
    pub queue_bytes_max: u64,
    /// The seed of loss and jitter.
    pub seed: u64,
}

/// One direction of a line.
#[derive(Debug)]
pub struct Line {
    options: LineOptions,
    rng: ChaCha8Rng,
    /// When the wire will have sent all queued datagrams.
    free_at: Instant,
    /// When the last datagram arrives.
    last_at: Instant,
}

impl Default for LineOptions {
    /// A line without delay, loss or bandwidth limit, but with a bounded queue.
    fn default() -> Self {
        Self {
            delay: Duration::ZERO,
            jitter: Duration::ZERO,
            loss: 0.0,
            bits_per_second: None,
            queue_bytes_max: 256 << 10,
            seed: 1,
        }
    }
}

impl Line {
    /// Creates an empty line.
    #[must_use]
    pub fn new(options: LineOptions) -> Self {
        let rng = ChaCha8Rng::seed_from_u64(options.seed);
        let now = Instant::now();
        Self { options, rng, free_at: now, last_at: now }
    }

    /// When a datagram with this payload arrives if sent at `now`, or `None` if lost.
    pub fn carry(&mut self, now: Instant, payload_bytes: usize) -> Option<Instant> {
        let LineOptions { delay, jitter, loss, bits_per_second, queue_bytes_max, .. } = self.options;
        if payload_bytes > PAYLOAD_BYTES_MAX {
            return None;
        }
        let mut sent_at = now;
        if let Some(rate) = bits_per_second {
            let bytes = (payload_bytes + HEADER_BYTES) as u64;
            let begins_at = self.free_at.max(now);
            let waiting_bytes = (begins_at - now).as_secs_f64() * rate as f64 / 8.0;
            if waiting_bytes as u64 + bytes > queue_bytes_max {
                return None;
            }
            sent_at = begins_at + Duration::from_secs_f64(bytes as f64 * 8.0 / rate as f64);
            self.free_at = sent_at;
        }
        // A datagram that is lost on the wire has used bandwidth all the same.
        if self.rng.random_bool(loss.clamp(0.0, 1.0)) {
            return None;
        }
        self.last_at = self.last_at.max(sent_at + delay + jitter.mul_f64(self.rng.random()));
        Some(self.last_at)
    }
}

/// The longest payload of a datagram on Ethernet over IPv4.
pub const PAYLOAD_BYTES_MAX: usize = 1_472;

/// Headers of IPv4 and UDP.
const HEADER_BYTES: usize = 28;

#[cfg(test)]
mod tests;
