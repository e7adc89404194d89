//! Dispatches messages and bulk transfers from peers.
//!
//! One task reads the control lane and never waits for anything else. Several tasks read the bulk lane and check the
//! blocks. Members trust each other's hashes: the sender has hashed the bytes after taking their checksum, and the
//! receiver refuses bytes with another checksum. Blocks that arrive without a checksum are hashed. If the block
//! store keeps no checksums, all blocks are hashed.

use std::sync::Arc;

use blockraft_blocks::VouchedBlock;
use blockraft_node_core::member::decoded::DecodedEntryCache;
use blockraft_node_core::member::snapshot::received_chunk;
use blockraft_node_core::payloads::ExchangeInput;
use blockraft_node_core::payloads::message::BulkTransferHeader;
use blockraft_peers::IncomingPeerWork;
use blockraft_transport::{Bulk, Incoming, Peer, Transport};
use blockraft_types::frames::frame;
use blockraft_types::{BodyDigest, EntryKind, Message, NodeId};
use bytes::Bytes;
use tracing::{trace, warn};

use crate::data_plane::exchange_frame::{self, BatchedBlock, BlockDeliveryReason, BulkTransferContent, KEY_MARK};
use crate::data_plane::group_gate::InputBatch;
use crate::driver::NodeDriver;
use crate::peers::cluster_clock::ClusterClock;
use crate::peers::proposer::BatchProposer;
use crate::peers::reports::HealthReportRouter;
use crate::runtime;
use crate::swarm::key_requests::KeyRequestRouter;
use crate::write::verifier::HashVerifier;

/// Dispatches messages and bulk transfers from peers.
#[derive(Clone, Debug)]
pub(crate) struct PeerInbox {
    pub(crate) driver: NodeDriver,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) proposer: Arc<BatchProposer>,
    pub(crate) clock: Arc<ClusterClock>,
    pub(crate) decoded: Arc<DecodedEntryCache>,
    pub(crate) verifier: HashVerifier,
    pub(crate) report_router: Arc<HealthReportRouter>,
    pub(crate) key_request_router: Arc<KeyRequestRouter>,
    /// Whether the block store keeps checksums. If so, blocks that a peer has already hashed are accepted without
    /// hashing them again.
    pub(crate) keeps_checksums: bool,
    /// The minimum number of bytes counted for each input in a batch. The consensus loop's queue treats a batch as one
    /// message, so its byte limit has to limit the number of inputs.
    pub(crate) input_bytes_min: usize,
}

impl PeerInbox {
    /// Reads the control lane until the transport is closed.
    pub(crate) async fn run(self) {
        while let Some(incoming) = self.transport.receive().await {
            if let Incoming::Connected(peer) = &incoming {
                self.clock.ask(peer.node);
            }
            match self.proposer.requests.take(incoming, |_, message, bodies| self.decode_bodies(message, bodies)) {
                Some(IncomingPeerWork::Serve(serving)) => drop(runtime::spawn(serving)),
                Some(IncomingPeerWork::Forward(forwarded)) => {
                    drop(runtime::spawn(Arc::clone(&self.proposer).serve(forwarded)));
                }
                Some(IncomingPeerWork::Other { from, frame }) => {
                    if let Err(error) = self.exchange(from.node, frame) {
                        warn!(peer = from.node.0, error = &error as &dyn std::error::Error, "refused_frame");
                    }
                }
                None => {}
            }
        }
    }

    /// Reads the bulk lane until the transport is closed. Several may run at once.
    pub(crate) async fn run_bulk(self) {
        while let Some((from, bulk)) = self.transport.receive_bulk().await {
            self.payload(from, bulk).await;
        }
    }

    /// Dispatches a control frame: a clock reading, a health report, a key request, or messages for the data plane.
    /// Data plane messages may be dropped, in which case the data plane asks again.
    fn exchange(&self, from: NodeId, bytes: Bytes) -> Result<(), frame::DecodeError> {
        if let Some(message) = exchange_frame::decode_clock(&bytes)? {
            self.clock.receive(from, message);
            return Ok(());
        }
        if HealthReportRouter::is_report_frame(&bytes) {
            return self.report_router.receive(from, bytes);
        }
        if exchange_frame::has_mark(&bytes, KEY_MARK) {
            return self.key_request_router.receive(&*self.transport, from, bytes);
        }
        let frame_bytes = bytes.len();
        let messages = exchange_frame::decode_messages(bytes)?;
        let bytes = frame_bytes.max(self.input_bytes_min.saturating_mul(messages.len()));
        let inputs = InputBatch::each(messages, move |message| ExchangeInput::Message { from, message });
        let _lost_as_by_a_network = self.driver.gate_message(inputs, bytes);
        Ok(())
    }

    /// Hands a payload to the data plane. Waits for queue capacity, so that no further transfer is read meanwhile.
    async fn arrived(&self, from: NodeId, header: BulkTransferHeader, payload: VouchedBlock) {
        let bytes = payload.bytes().len();
        let _ = self.driver.gate_payload(ExchangeInput::Arrived { from, header, payload }.into(), bytes).await;
    }

    /// Decodes the commands of an `AppendEntries` message into the cache, so that decoding doesn't delay the consensus
    /// loop's heartbeats.
    fn decode_bodies(&self, message: &Message, bodies: &[Bytes]) {
        let Message::AppendEntries(append) = message else { return };
        if append.term < self.driver.roles().borrow().term {
            // The message is from an older term, so the Raft core will reject it. Don't decode its commands.
            return;
        }
        for (head, body) in append.heads.iter().zip(bodies).filter(|(head, _)| head.kind == EntryKind::Command) {
            if self.keeps_checksums {
                self.decoded.receive(head, body);
            } else {
                self.decoded.decode(body);
            }
        }
    }

    /// Handles a received chunk of a catalog snapshot: checks its digest, and passes it to the data plane.
    async fn rows(&self, from: NodeId, header: BulkTransferHeader, body: &Bytes) {
        let BulkTransferHeader::Chunk { export, after, rest, digest } = header else { return };
        if BodyDigest::of(body) != digest {
            return warn!(peer = from.0, "refused_rows");
        }
        match received_chunk(after, rest, body) {
            Ok(chunk) => {
                let _ = self
                    .driver
                    .gate_payload(ExchangeInput::ChunkArrived { from, export, chunk }.into(), body.len())
                    .await;
            }
            Err(error) => warn!(peer = from.0, error = &error as &dyn std::error::Error, "refused_rows"),
        }
    }

    /// Handles a bulk transfer that contains several small blocks: verifies them, and passes them to the data plane.
    async fn blocks(&self, from: Peer, delivery: BlockDeliveryReason, blocks: Vec<BatchedBlock>, mut body: Bytes) {
        let length: u64 = blocks.iter().map(|packed| u64::from(packed.length)).sum();
        if length != body.len() as u64 {
            return warn!(peer = from.node.0, said = length, bytes = body.len(), "refused_transfer");
        }
        let bytes = body.len().max(self.input_bytes_min.saturating_mul(blocks.len()));
        let mut arrived = Vec::with_capacity(blocks.len());
        let refuse = |packed: &BatchedBlock, error: &dyn core::error::Error| {
            warn!(peer = from.node.0, header = ?delivery.header(packed.ticket, packed.name), %error, "refused_payload");
        };
        // `split_to` can't panic: the block lengths were checked above to add up to the body's length.
        let mut bytes_of = |packed: &BatchedBlock| body.split_to(packed.length as usize);
        if self.keeps_checksums {
            for packed in &blocks {
                match VouchedBlock::receive(packed.name, bytes_of(packed), packed.checksum) {
                    Ok(payload) => arrived.push((packed.ticket, payload)),
                    Err(error) => refuse(packed, &error),
                }
            }
        } else {
            let said = blocks.iter().map(|packed| (packed.name, bytes_of(packed))).collect();
            // The verifier returns `None` if the runtime is shutting down. Drop the transfer then.
            let Some(verified) = self.verifier.verify(said).await else { return };
            for (packed, block) in blocks.iter().zip(verified) {
                match block {
                    Ok(block) => arrived.push((packed.ticket, block.into())),
                    Err(error) => refuse(packed, &error),
                }
            }
        }
        if matches!(delivery, BlockDeliveryReason::Fetched) && !arrived.is_empty() {
            trace!("fetched_group");
        }
        let inputs = InputBatch::each(arrived, move |(ticket, payload)| {
            let header = delivery.header(ticket, *payload.multihash());
            ExchangeInput::Arrived { from: from.node, header, payload }
        });
        let _ = self.driver.gate_payload(inputs, bytes).await;
    }

    async fn payload(&self, from: Peer, bulk: Bulk) {
        let (header, checksum) = match exchange_frame::decode_transfer(bulk.header) {
            Ok(BulkTransferContent::One(header, checksum)) => (header, checksum),
            Ok(BulkTransferContent::Blocks(delivery, blocks)) => {
                return self.blocks(from, delivery, blocks, bulk.body).await;
            }
            Err(error) => {
                warn!(peer = from.node.0, error = &error as &dyn std::error::Error, "refused_transfer");
                return;
            }
        };
        let Some(name) = header.name() else { return self.rows(from.node, header, &bulk.body).await };
        let body = bulk.body;
        let length = body.len();
        if let Some(checksum) = checksum.filter(|_| self.keeps_checksums) {
            let receive = move || VouchedBlock::receive(name, body, checksum);
            // Check a large block on the blocking pool. That yields no result if the runtime is shutting down.
            let received = if length < OFFLOAD_BYTES_MIN {
                receive()
            } else {
                let Ok(received) = runtime::spawn_blocking(receive).await else { return };
                received
            };
            match received {
                Ok(payload) => self.arrived(from.node, header, payload).await,
                Err(error) => {
                    warn!(peer = from.node.0, %name, error = &error as &dyn std::error::Error, "refused_payload");
                }
            }
            return;
        }
        // The verifier returns `None` if the runtime is shutting down. Drop the transfer then.
        let Some(verified) = self.verifier.verify(vec![(name, body)]).await.and_then(|mut verified| verified.pop())
        else {
            return;
        };
        match verified {
            Ok(block) => self.arrived(from.node, header, VouchedBlock::from(block)).await,
            Err(error) => {
                warn!(peer = from.node.0, %name, error = &error as &dyn std::error::Error, "refused_payload");
            }
        }
    }
}

/// The minimum payload size that is checksummed on the blocking pool. At this size a checksum takes several hundred
/// microseconds, too long for a thread that also sends heartbeats.
const OFFLOAD_BYTES_MIN: usize = 4 << 20;
