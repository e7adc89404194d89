//! Finds out when a full store has free space again, and which peers are full.
//!
//! Only a write tells whether a store takes a block: free bytes say nothing of quotas or open files. So a full store
//! gets a *probe* now and then, a block of filler bytes. The refused block wouldn't do, since the store may have taken
//! that block into its reserve.
//!
//! Meanwhile the node repeats a *notice* to its peers. The notice is sent as a negative push receipt that belongs to no
//! push.

use std::collections::BTreeMap;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_types::NodeId;

use crate::payloads::message::{ExchangeMessage, PayloadPushReceipt, PayloadPushResult, PayloadRefusalReason};
use crate::payloads::payload::Payload;
use crate::payloads::tickets::RequestIdAllocator;

#[derive(Debug)]
pub(crate) struct CapacityMonitor<P> {
    /// Ticks between two probes, and between two notices.
    interval: u64,
    /// The tick of the next probe and notice; none while the store has free space.
    due: Option<u64>,
    /// The last probe, unless it was stored. Reusing it avoids hashing a new one.
    probe: Option<P>,
    is_probing: bool,
    /// The tick at which each peer's last notice expires.
    full_peers: BTreeMap<NodeId, u64>,
}

impl<P: Payload> CapacityMonitor<P> {
    pub(crate) fn new(interval: u64) -> Self {
        Self { interval: interval.max(1), due: None, probe: None, is_probing: false, full_peers: BTreeMap::new() }
    }

    /// While the store is full: begins the next probe interval if it is due, and returns the notice for the peers.
    pub(crate) fn next_notice(&mut self, now: u64, tickets: &RequestIdAllocator) -> Option<ExchangeMessage> {
        if self.due.is_some_and(|due| now < due) {
            return None;
        }
        self.due = Some(now.saturating_add(self.interval));
        let ticket = tickets.remote(NOTICE_COUNTER);
        let name = Multihash::of(HashCode::Sha2_256, &[]);
        Some(ExchangeMessage::Receipt(PayloadPushReceipt {
            ticket,
            name,
            length: 0,
            verdict: PayloadPushResult::Refused(PayloadRefusalReason::Full),
        }))
    }

    /// A new block about as long as the refused block, unless a probe is in progress.
    pub(crate) fn begin_probe(
        &mut self,
        refused: u32,
        tickets: &mut RequestIdAllocator,
        hash: impl FnOnce(Vec<u8>) -> Option<P>,
    ) -> Option<P> {
        if self.is_probing {
            return None;
        }
        let length = refused.clamp(PROBE_BYTES_MIN, PROBE_BYTES_MAX);
        self.probe = self.probe.take().filter(|probe| probe.length() == length).or_else(|| {
            let counter = tickets.draw();
            let mut bytes = [tickets.remote(counter).boot.0.to_le_bytes(), counter.to_le_bytes()].concat();
            bytes.resize(length as usize, 0);
            hash(bytes)
        });
        self.is_probing = self.probe.is_some();
        self.probe.clone()
    }

    pub(crate) fn end_probe<E>(&mut self, result: &Result<(), E>) {
        self.is_probing = false;
        if result.is_ok() {
            self.probe = None;
        }
    }

    pub(crate) const fn end_shortage(&mut self) {
        self.due = None;
    }

    pub(crate) const fn has_shortage(&self) -> bool {
        self.due.is_some()
    }

    pub(crate) fn noticed(&mut self, from: NodeId, now: u64) {
        self.full_peers.retain(|_, until| now < *until);
        self.full_peers.insert(from, now.saturating_add(self.interval.saturating_mul(NOTICE_INTERVALS)));
    }

    pub(crate) fn full_peers(&self, now: u64) -> Vec<NodeId> {
        self.full_peers.keys().copied().filter(|peer| self.is_full(*peer, now)).collect()
    }

    pub(crate) fn is_full(&self, peer: NodeId, now: u64) -> bool {
        self.full_peers.get(&peer).is_some_and(|until| now < *until)
    }
}

/// The counter in the ticket of a notice. No push uses this number.
pub(crate) const NOTICE_COUNTER: u64 = u64::MAX;

/// A notice is valid for this many intervals, since the next notice may be lost.
const NOTICE_INTERVALS: u64 = 3;

/// The boot nonce and the counter, which make a probe unique.
const PROBE_BYTES_MIN: u32 = 16;

/// The default maximum block size. Probes are no larger, because the consensus loop hashes them.
const PROBE_BYTES_MAX: u32 = 2 << 20;
