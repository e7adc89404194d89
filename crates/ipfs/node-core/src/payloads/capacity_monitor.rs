//! Finds out when a full store has free space again, and which peers are full.
//!
//! Only a write shows whether a store accepts blocks, because free space doesn't account for quotas or open-file
//! limits. So the node periodically writes a *probe*, a block of filler bytes, to a full store. The block whose write
//! failed can't serve as the probe, because it may since have been written to the store's reserved space.
//!
//! Meanwhile the node repeatedly sends its peers a *notice* that its store is full. The notice is sent as a negative
//! push receipt that belongs to no push.

use std::collections::BTreeMap;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_types::NodeId;

use crate::payloads::message::{ExchangeMessage, PayloadPushReceipt, PayloadPushResult, PayloadRefusalReason};
use crate::payloads::payload::Payload;
use crate::payloads::tickets::RequestIdAllocator;

#[derive(Debug)]
pub(crate) struct CapacityMonitor<P> {
    /// The interval in ticks between probe writes, and between full-store notices to the peers.
    interval: u64,
    /// The tick of the next probe write and full-store notice; `None` while the store has free space.
    due: Option<u64>,
    /// The last probe block, unless it was stored. It is reused to avoid hashing a new one.
    probe: Option<P>,
    is_probing: bool,
    /// The tick at which each peer's last full-store notice expires.
    full_peers: BTreeMap<NodeId, u64>,
}

impl<P: Payload> CapacityMonitor<P> {
    pub(crate) fn new(interval: u64) -> Self {
        Self { interval: interval.max(1), due: None, probe: None, is_probing: false, full_peers: BTreeMap::new() }
    }

    /// Returns the full-store notice for the peers if one is due, and schedules the next. Call only while the store is
    /// full.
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

    /// Returns a probe block of about `refused` bytes to write to the store; `None` if a probe is already in progress.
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

/// The request number that marks a push receipt as a full-store notice. No real push uses this number.
pub(crate) const NOTICE_COUNTER: u64 = u64::MAX;

/// The number of probe intervals for which a peer's full-store notice stays valid. More than one, because the next
/// notice may be lost.
const NOTICE_INTERVALS: u64 = 3;

/// The minimum size of a probe block in bytes: enough for the boot nonce and the counter that make it unique.
const PROBE_BYTES_MIN: u32 = 16;

/// The maximum size of a probe block in bytes, equal to the default block size limit. Probes are limited because the
/// consensus loop hashes them.
const PROBE_BYTES_MAX: u32 = 2 << 20;
