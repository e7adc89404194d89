//! The memory for blocks that are arriving.
//!
//! A message takes memory from the budget for partial messages as its bytes arrive, so a slow or silent sender holds
//! little. Once that budget is used up, a message waits until its whole length fits in the budget for blocks. Thus some
//! messages can always be finished.

use core::time::Duration;
use std::io;
use std::sync::Arc;

use futures::AsyncRead;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::bitswap::liveness::SenderLiveness;
use crate::bitswap::shared_budget::crowded;

#[derive(Debug)]
pub(crate) struct ReceiveBudget {
    blocks_budget: Arc<Semaphore>,
    parts_budget: Semaphore,
    meter: Mutex<ThroughputMeter>,
}

/// Counts the bytes received from all senders in each period.
#[derive(Debug)]
struct ThroughputMeter {
    begun: Instant,
    current: usize,
    last: usize,
    peak: usize,
}

impl ReceiveBudget {
    pub(crate) fn new(blocks_budget: Arc<Semaphore>) -> Self {
        let meter = Mutex::new(ThroughputMeter { begun: Instant::now(), current: 0, last: 0, peak: 0 });
        Self { blocks_budget, parts_budget: Semaphore::new(PARTS_BUDGET_BYTES), meter }
    }

    /// Reads until the stream ends or `length_max` bytes have arrived. `length_max` must fit in the memory budget for
    /// blocks. Returns the bytes, and the permit that accounts for them.
    ///
    /// Fails with `TimedOut` if the sender is silent, and with `ResourceBusy` if it is so slow that other messages wait
    /// for its memory.
    pub(crate) async fn read(
        &self,
        stream: &mut (impl AsyncRead + Unpin),
        length_max: usize,
        liveness: &SenderLiveness,
    ) -> io::Result<(Vec<u8>, OwnedSemaphorePermit)> {
        let _arrival = liveness.arrival();
        let mut bytes = Vec::new();
        let mut filled = 0;
        let mut parts = Vec::new();
        let mut whole = None;
        while filled == bytes.len() && filled < length_max {
            let step = FIRST_BYTES.max(4 * filled);
            let mut length = if step + step / 2 > length_max { length_max } else { step };
            if let Ok(part) = self.parts_budget.try_acquire_many(permits(length - filled)) {
                parts.push(part);
            } else {
                whole = Some(self.reserve(length_max).await?);
                length = length_max;
                parts.clear();
            }
            let before = core::mem::replace(&mut bytes, vec![0; length]);
            let (head, rest) = bytes.split_at_mut(filled);
            head.copy_from_slice(&before);
            drop(before);
            filled += tokio::select! {
                biased;
                read = liveness.fill(stream, rest, |part| self.meter.lock().add(part)) => read?,
                () = self.until_blocking_others(), if whole.is_some() => return Err(io::ErrorKind::ResourceBusy.into()),
            };
        }
        bytes.truncate(filled);
        bytes.shrink_to_fit();
        match whole.and_then(|mut whole| whole.split(filled)) {
            Some(permit) => Ok((bytes, permit)),
            None => Ok((bytes, self.reserve(filled).await?)),
        }
    }

    /// Reserves `length` bytes of the memory budget for blocks, waiting until they are free.
    pub(crate) async fn reserve(&self, length: usize) -> io::Result<OwnedSemaphorePermit> {
        Arc::clone(&self.blocks_budget).acquire_many_owned(permits(length)).await.map_err(io::Error::other)
    }

    /// Resolves when other messages are waiting for memory while this node's total throughput is far below its peak,
    /// which means that slow senders are the bottleneck.
    async fn until_blocking_others(&self) {
        loop {
            crowded(&self.blocks_budget).await;
            if self.meter.lock().is_far_below_peak() {
                return;
            }
        }
    }
}

impl ThroughputMeter {
    fn add(&mut self, bytes: usize) {
        let elapsed = self.begun.elapsed();
        if elapsed >= PERIOD {
            self.last = if elapsed < 2 * PERIOD { self.current } else { 0 };
            self.begun = Instant::now();
            self.current = 0;
        }
        self.current = self.current.saturating_add(bytes);
        self.peak = self.peak.max(self.current);
    }

    fn is_far_below_peak(&mut self) -> bool {
        self.add(0);
        self.current.max(self.last) <= self.peak / 4
    }
}

pub(crate) const fn permits(length: usize) -> u32 {
    length as u32 // at most the budget
}

const PARTS_BUDGET_BYTES: usize = 32 << 20;

const FIRST_BYTES: usize = 16 << 10;

const PERIOD: Duration = Duration::from_secs(5);
