//! A transport wrapper that injects faults, which are deterministic for a given seed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::address::PeerAddress;
use crate::bulk::{Bulk, BulkError};
use crate::connect_failure::ConnectFailure;
use crate::peer::Peer;
use crate::probe::PeerProbeOutcome;
use crate::send::SendError;
use crate::status::{CertificateExpiryTimes, PeerStatus};
use crate::transport::{Incoming, Transport};

/// How often a [`FaultyTransport`] injects each fault, per 1,000 calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransportFaultRates {
    /// The rate of frames that are lost although `send` returns `Ok`.
    pub frames_dropped_per_mille: u16,
    /// The rate of frames that are sent twice.
    pub frames_duplicated_per_mille: u16,
    /// The rate of frames that are delayed until one to eight later frames to the same peer have overtaken them.
    pub frames_delayed_per_mille: u16,
    /// The rate of bulk transfers that fail with [`BulkError::Refused`] and aren't sent.
    pub bulks_refused_per_mille: u16,
    /// The rate of bulk transfers that fail with [`BulkError::Lost`], although about half of them are sent.
    pub bulks_lost_per_mille: u16,
}

/// Wraps a transport and disturbs outgoing frames and transfers; incoming traffic passes unchanged.
///
/// The order of frames is broken on purpose: consensus must be safe without it.
#[derive(Debug)]
pub struct FaultyTransport {
    inner: Arc<dyn Transport>,
    state: Mutex<FaultState>,
}

impl FaultyTransport {
    /// Wraps `inner`; the same seed and the same calls give the same faults.
    #[must_use]
    pub fn new(inner: Arc<dyn Transport>, faults: TransportFaultRates, seed: u64) -> Self {
        let state = FaultState { faults, rng: ChaCha8Rng::seed_from_u64(seed), held: BTreeMap::new() };
        Self { inner, state: Mutex::new(state) }
    }

    /// Changes the fault rates for all later calls.
    ///
    /// Frames that are already delayed keep waiting until enough later frames have overtaken them.
    pub fn set_faults(&self, faults: TransportFaultRates) {
        self.state.lock().faults = faults;
    }

    /// Sends all delayed frames now.
    pub fn release(&self) {
        let held = core::mem::take(&mut self.state.lock().held);
        for (to, frames) in held {
            for held in frames {
                let _dropped = self.inner.send(to, held.frame);
            }
        }
    }
}

#[async_trait]
impl Transport for FaultyTransport {
    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        SendError::check_size(&frame)?;
        let mut state = self.state.lock();
        let overtaken = state.overtaken(to);
        let outcome = state.frame_outcome();
        if let FrameOutcome::Held(overtakers) = outcome {
            let held = state.held.entry(to).or_default();
            if held.len() < HELD_FRAMES_MAX {
                held.push_back(DelayedFrame { frame: frame.clone(), overtakers });
            }
        }
        drop(state);
        let sent = match outcome {
            FrameOutcome::Dropped | FrameOutcome::Held(_) => Ok(()),
            FrameOutcome::Sent => self.inner.send(to, frame),
            FrameOutcome::Duplicated => self.inner.send(to, frame.clone()).and_then(|()| self.inner.send(to, frame)),
        };
        for frame in overtaken {
            let _dropped = self.inner.send(to, frame);
        }
        sent
    }

    async fn bulk(&self, to: NodeId, transfer: Bulk) -> Result<(), BulkError> {
        transfer.check_size()?;
        let outcome = self.state.lock().bulk_outcome();
        match outcome {
            BulkTransferOutcome::Sent => self.inner.bulk(to, transfer).await,
            BulkTransferOutcome::Refused => Err(BulkError::Refused { peer: to }),
            BulkTransferOutcome::Lost => Err(BulkError::Lost { peer: to }),
            BulkTransferOutcome::SentAndLost => {
                self.inner.bulk(to, transfer).await.and(Err(BulkError::Lost { peer: to }))
            }
        }
    }

    async fn receive(&self) -> Option<Incoming> {
        self.inner.receive().await
    }

    async fn receive_bulk(&self) -> Option<(Peer, Bulk)> {
        self.inner.receive_bulk().await
    }

    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>) {
        self.inner.set_peer(node, address);
    }

    fn peers(&self) -> Vec<PeerStatus> {
        self.inner.peers()
    }

    fn exchanges_versions(&self) -> bool {
        self.inner.exchanges_versions()
    }

    fn wire_version(&self, peer: NodeId) -> u16 {
        self.inner.wire_version(peer)
    }

    fn bulk_bytes_delivered(&self, peer: NodeId) -> u64 {
        self.inner.bulk_bytes_delivered(peer)
    }

    fn connect_failure(&self, peer: NodeId) -> Option<String> {
        self.inner.connect_failure(peer)
    }

    fn connect_error(&self, peer: NodeId) -> Option<ConnectFailure> {
        self.inner.connect_error(peer)
    }

    async fn probe(&self, address: &PeerAddress) -> PeerProbeOutcome {
        self.inner.probe(address).await
    }

    fn certificate_ends(&self) -> Option<CertificateExpiryTimes> {
        self.inner.certificate_ends()
    }

    async fn close(&self) {
        self.inner.close().await;
    }
}

#[derive(Debug)]
struct FaultState {
    faults: TransportFaultRates,
    rng: ChaCha8Rng,
    held: BTreeMap<NodeId, VecDeque<DelayedFrame>>,
}

#[derive(Debug)]
struct DelayedFrame {
    frame: Bytes,
    overtakers: u32,
}

#[derive(Clone, Copy, Debug)]
enum FrameOutcome {
    Sent,
    Dropped,
    Duplicated,
    Held(u32),
}

#[derive(Clone, Copy, Debug)]
enum BulkTransferOutcome {
    Sent,
    Refused,
    Lost,
    SentAndLost,
}

impl FaultState {
    fn frame_outcome(&mut self) -> FrameOutcome {
        let TransportFaultRates {
            frames_dropped_per_mille, frames_duplicated_per_mille, frames_delayed_per_mille, ..
        } = self.faults;
        if self.strikes(frames_dropped_per_mille) {
            return FrameOutcome::Dropped;
        }
        if self.strikes(frames_duplicated_per_mille) {
            return FrameOutcome::Duplicated;
        }
        if self.strikes(frames_delayed_per_mille) {
            return FrameOutcome::Held(1 + self.rng.next_u32() % 8);
        }
        FrameOutcome::Sent
    }

    fn bulk_outcome(&mut self) -> BulkTransferOutcome {
        if self.strikes(self.faults.bulks_refused_per_mille) {
            return BulkTransferOutcome::Refused;
        }
        if self.strikes(self.faults.bulks_lost_per_mille) {
            return if self.rng.next_u32().is_multiple_of(2) {
                BulkTransferOutcome::Lost
            } else {
                BulkTransferOutcome::SentAndLost
            };
        }
        BulkTransferOutcome::Sent
    }

    fn strikes(&mut self, per_mille: u16) -> bool {
        self.rng.next_u32() % 1_000 < u32::from(per_mille)
    }

    /// Records that one more frame has overtaken every delayed frame to `to`, and removes and returns the frames that
    /// have waited long enough.
    fn overtaken(&mut self, to: NodeId) -> Vec<Bytes> {
        let Some(held) = self.held.get_mut(&to) else { return Vec::new() };
        let mut free = Vec::new();
        held.retain_mut(|held| {
            held.overtakers -= 1;
            if held.overtakers == 0 {
                free.push(held.frame.clone());
            }
            held.overtakers > 0
        });
        free
    }
}

/// The maximum number of delayed frames per peer. Further frames that would be delayed are dropped.
const HELD_FRAMES_MAX: usize = 64;

#[cfg(test)]
mod tests;
