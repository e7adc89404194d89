//! The status of peers and of the network paths to them, for status pages and traces.

use core::time::Duration;

use blockraft_types::NodeId;

use crate::address::PeerAddress;
use crate::peer::Peer;

/// The current state of a peer in the transport.
///
/// Counters start at zero with the transport and only grow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// The peer's id.
    pub node: NodeId,
    /// The address at which this node dials the peer; `None` if this node only accepts the peer's connections.
    pub address: Option<PeerAddress>,
    /// The peer's authenticated identity; `None` while it isn't connected.
    pub connected: Option<Peer>,
    /// Frames accepted for sending.
    pub frames_sent: u64,
    /// Frames dropped because there was no connection, or the queue was full.
    pub frames_dropped: u64,
    /// The total size of the bulk transfers that have started, and have neither arrived nor failed yet.
    pub bulk_bytes_in_flight: u64,
    /// The number of bulk transfers that the peer has received completely.
    pub bulks_sent: u64,
    /// Bulk transfers that the peer refused because its buffer was full.
    pub bulks_refused: u64,
    /// The network path, if the transport can measure it.
    pub path: Option<NetworkPathStatus>,
}

/// Measurements of the network path to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NetworkPathStatus {
    /// The smoothed round-trip time.
    pub round_trip: Duration,
    /// The path MTU: the size of the largest datagram that reaches the peer, in bytes.
    pub mtu_bytes: u16,
}

/// The expiry times of certificates, each as the time since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CertificateExpiryTimes {
    /// When the node's own certificate expires.
    pub node: Duration,
    /// When the certificate of the cluster's certificate authority expires.
    pub authority: Duration,
}
