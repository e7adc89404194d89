//! A transport on which frames take a millisecond, with faults that a test chooses.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_transport::internal::{HookedTransport, TransportHooks};
use blockraft_transport::{Binding, Bulk, ConnectFailure, PeerAddress, PeerProbeOutcome, SendError, Transport};
use blockraft_types::NodeId;
use blockraft_types::frames::node::{self, NodeMessage};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use crate::message::Message;

#[derive(Debug)]
pub(super) struct Link {
    inner: Arc<dyn Transport>,
    traffic: Arc<Mutex<Traffic>>,
    under_way: mpsc::UnboundedSender<(Instant, NodeId, Bytes)>,
}

/// The faults of all links, and what the links have carried.
#[derive(Debug, Default)]
pub(super) struct Traffic {
    /// The next message that fits is lost.
    pub(super) loses: Option<fn(&NodeMessage) -> bool>,
    pub(super) doubles_requests: bool,
    /// Added to the time of each frame. The transport reports no round trip.
    pub(super) delay: Duration,
    /// The bytes of all frames on the control lane.
    pub(super) bytes: usize,
    /// All messages that fit are lost.
    pub(super) drops: Option<fn(&Message) -> bool>,
    /// The wire version that new greetings to a member state, if not the current one.
    pub(super) versions_told_to: BTreeMap<NodeId, u8>,
    pub(super) damages_next_chunk: bool,
    pub(super) damages_all_chunks: bool,
    /// Only for tests with `start_paused`.
    pub(super) chunk_time: Duration,
    pub(super) transfers: BTreeSet<u64>,
    /// The members whose address a transport was given.
    pub(super) dialled: BTreeSet<NodeId>,
    /// Who responds at an address. A probe of any other address tells nothing.
    pub(super) probes: BTreeMap<&'static str, PeerProbeOutcome>,
    /// Why no member can be connected, if it isn't.
    pub(super) connect_failure: Option<ConnectFailure>,
    /// The newest process of each member.
    pub(super) bindings: BTreeMap<u64, Binding>,
}

impl Link {
    pub(super) fn new(inner: Arc<dyn Transport>, traffic: Arc<Mutex<Traffic>>) -> Arc<HookedTransport<Self>> {
        let (under_way, mut frames) = mpsc::unbounded_channel();
        let sender = Arc::clone(&inner);
        tokio::spawn(async move {
            while let Some((arrival, to, frame)) = frames.recv().await {
                sleep_until(arrival).await;
                let _lost = sender.send(to, frame);
            }
        });
        Arc::new(HookedTransport(Self { inner, traffic, under_way }))
    }
}

impl TransportHooks for Link {
    fn inner(&self) -> &dyn Transport {
        &*self.inner
    }

    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        SendError::check_size(&frame)?;
        let mut traffic = self.traffic.lock();
        let frame = match (traffic.versions_told_to.get(&to).copied(), frame.as_ref()) {
            (Some(version), [b'b', b'S', kind, ..]) => vec![b'b', b'S', *kind, version, 0].into(),
            _ => frame,
        };
        traffic.bytes += frame.len();
        let copies = match node::decode(frame.clone()) {
            Ok(message) if traffic.loses.take_if(|fits| fits(&message)).is_some() => 0,
            Ok(_) if traffic.doubles_requests => 2,
            Err(_) if traffic.drops.is_some_and(|fits| Message::decode(frame.clone()).as_ref().is_some_and(fits)) => 0,
            _ => 1,
        };
        for _ in 0..copies {
            let _runtime_has_ended = self.under_way.send((Instant::now() + LATENCY + traffic.delay, to, frame.clone()));
        }
        Ok(())
    }

    async fn passes_bulk(&self, _to: NodeId, transfer: &mut Bulk) -> bool {
        if let Some(Message::Chunk { fetch, .. }) = Message::decode(transfer.header.clone()) {
            self.traffic.lock().transfers.insert(fetch.transfer);
        }
        let damages_this = core::mem::take(&mut self.traffic.lock().damages_next_chunk);
        if damages_this || self.traffic.lock().damages_all_chunks {
            transfer.body = transfer.body.iter().map(|byte| byte ^ 1).collect();
        }
        let time = self.traffic.lock().chunk_time;
        sleep(time).await;
        true
    }

    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>) {
        self.traffic.lock().dialled.extend(address.is_some().then_some(node));
        self.inner.set_peer(node, address);
    }

    fn connect_error(&self, peer: NodeId) -> Option<ConnectFailure> {
        self.traffic.lock().connect_failure.clone().or_else(|| self.inner.connect_error(peer))
    }

    async fn probe(&self, address: &PeerAddress) -> PeerProbeOutcome {
        self.traffic.lock().probes.get(address.as_str()).cloned().unwrap_or(PeerProbeOutcome::Unsupported)
    }

    fn exchanges_versions(&self) -> bool {
        self.inner.exchanges_versions()
    }
}

const LATENCY: Duration = Duration::from_millis(1);
