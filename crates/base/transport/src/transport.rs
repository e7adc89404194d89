//! The network trait, with the requirements for an implementation.

use core::fmt::Debug;

use async_trait::async_trait;
use blockraft_types::NodeId;
use bytes::Bytes;

use crate::address::PeerAddress;
use crate::bulk::{Bulk, BulkError};
use crate::connect_failure::ConnectFailure;
use crate::peer::Peer;
use crate::probe::PeerProbeOutcome;
use crate::send::SendError;
use crate::status::{CertificateExpiryTimes, PeerStatus};

/// Carries opaque frames between authenticated peers on two lanes that never delay each other.
///
/// The *control lane* ([`send`](Self::send), [`receive`](Self::receive)) is for urgent messages: a frame is delivered
/// now or dropped. The *bulk lane* ([`bulk`](Self::bulk), [`receive_bulk`](Self::receive_bulk)) is for large data, and
/// waits while too many bytes are in flight to the peer. An implementation knows nothing about Raft terms, and never
/// retries.
///
/// # Requirements for an implementation
///
/// 1. A node is reported as a [`Peer`] only after it has proved that identity (or the transport says on its crate page
///    that the network is trusted).
/// 2. Per peer, events alternate: `Connected`, then frames of exactly this `Peer`, then `Disconnected`. Frames arrive
///    in the order sent, at most once. A frame may be lost only to a full queue or to the end of a connection.
/// 3. A new authenticated connection of a node replaces the old connection at once: a restarted peer never waits until
///    the death of its former process is noticed. Only a transport that asks
///    [`admit_beside`](crate::IdentityPolicy::admit_beside) may first test briefly whether that process responds.
/// 4. `send` never waits and never blocks its thread. All queues are bounded per peer, in bytes.
/// 5. When `receive_bulk` isn't called, no control frame is delayed, and the transport holds a bounded number of bytes
///    per peer: further transfers wait at the sender or are refused there.
/// 6. A slow peer has no effect on the others.
/// 7. Every `async` method may be dropped at any await point: a dropped `receive` loses no frame, and a dropped `bulk`
///    has arrived whole or never arrives.
///
/// # Who calls
///
/// Any task or thread may call any method. `receive` and `receive_bulk` are meant for a single consumer; with several
/// consumers, a value goes to only one of them.
///
/// The [`suite`](crate::suite) checks all requirements but the first.
#[async_trait]
pub trait Transport: Send + Sync + Debug + 'static {
    /// Queues a frame on the control lane of `to`, or drops it, at once.
    ///
    /// `Ok` means queued on a live connection, not received. A node has no connection to itself.
    ///
    /// # Errors
    ///
    /// [`SendError`] gives the reason for a drop.
    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError>;

    /// Sends a transfer on the bulk lane of `to` and resolves when the peer's transport has received it whole.
    ///
    /// The call waits while too many bytes are in flight to the peer, for as long as the peer's consumer is slow, so
    /// put a deadline around it. Transfers may arrive in any order. A received transfer is not yet processed, let alone
    /// durable: only the peer's own response confirms that.
    ///
    /// Cancellation: dropping the future releases the transfer's share of the limit on bytes in flight; the transfer
    /// then arrives completely or not at all.
    ///
    /// # Errors
    ///
    /// [`BulkError`]; after [`BulkError::Lost`] the transfer may have arrived.
    async fn bulk(&self, to: NodeId, transfer: Bulk) -> Result<(), BulkError>;

    /// The next event or frame of the control lane; `None` once the transport is closed. Cancel-safe.
    async fn receive(&self) -> Option<Incoming>;

    /// The next transfer of the bulk lane, with its sender; `None` once the transport is closed. Cancel-safe.
    ///
    /// A transfer received before its sender disconnected may come after `Disconnected`.
    async fn receive_bulk(&self) -> Option<(Peer, Bulk)>;

    /// Sets the address of `node`; from now on the transport keeps a connection to `node` alive by itself.
    ///
    /// `None` stops the dialling and ends a live connection. A node that dials us is admitted with or without an
    /// address.
    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>);

    /// All peers with an address or a connection, sorted by id.
    fn peers(&self) -> Vec<PeerStatus>;

    /// Returns the newest version of the node-to-node message protocol that both this node and `peer` support.
    ///
    /// A transport that doesn't exchange versions with its peers keeps the default of 1. The node then asks the peer
    /// for its version with a message of its own.
    fn wire_version(&self, _peer: NodeId) -> u16 {
        1
    }

    /// Whether this transport exchanges versions with its peers. If so, a [`wire_version`](Self::wire_version) of 1 is
    /// the negotiated version rather than the default, and the node need not ask the peer.
    ///
    /// A wrapper must forward both methods.
    fn exchanges_versions(&self) -> bool {
        false
    }

    /// About how many bytes have reached `peer` on the bulk lane, including parts of unfinished transfers.
    ///
    /// Only increases are meaningful: the count may restart with each connection. Nodes use the count to show clients
    /// that a slow transfer between nodes is making progress. With the default of 0, clients don't wait beyond their
    /// timeout for such a transfer.
    fn bulk_bytes_delivered(&self, _peer: NodeId) -> u64 {
        0
    }

    /// Why the last attempt to connect to `peer` failed, as a short lower-case phrase such as "its name doesn't resolve".
    ///
    /// `None` while the peer is connected, and if the cause isn't known. A wrapper passes the call through.
    fn connect_failure(&self, _peer: NodeId) -> Option<String> {
        None
    }

    /// The typed form of [`connect_failure`](Self::connect_failure), and the one that nodes call.
    ///
    /// By default, every failure is [`ConnectFailure::Other`]. Implement this method if the transport can tell the
    /// [causes](ConnectFailure) apart. A wrapper passes both calls through.
    fn connect_error(&self, peer: NodeId) -> Option<ConnectFailure> {
        self.connect_failure(peer).map(ConnectFailure::Other)
    }

    /// Finds out who responds at `address`, within a bounded time, and without affecting any connection.
    ///
    /// A node calls this before it records a new address for a member. A wrapper passes the call through.
    async fn probe(&self, _address: &PeerAddress) -> PeerProbeOutcome {
        PeerProbeOutcome::Unsupported
    }

    /// The expiry times of the certificates that authenticate this node to its peers; `None` for a transport without
    /// certificates.
    fn certificate_ends(&self) -> Option<CertificateExpiryTimes> {
        None
    }

    /// Ends all connections, in a bounded time.
    ///
    /// Afterwards `send` and `bulk` return `Closed`, and the receive methods return `None`; frames and transfers not
    /// taken by then are dropped. Closing twice is fine.
    async fn close(&self);
}

/// An event or a frame from the control lane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Incoming {
    /// A peer is connected, and frames flow both ways.
    Connected(Peer),
    /// A frame.
    Message {
        /// The sender; always the `Peer` of the node's last `Connected`.
        from: Peer,
        /// The frame, as given to `send`.
        frame: Bytes,
    },
    /// The peer has disconnected; frames that were in transit to it are lost.
    Disconnected(NodeId),
}
