//! blockraft's network interface: opaque frames and bulk transfers between authenticated peers.
//!
//! A [`Transport`] has two lanes. The control lane delivers frames promptly or drops them, and the bulk lane applies
//! backpressure. They are separate because Raft tolerates lost messages, but not heartbeats queued behind bulk data.
//! There are no topics, acknowledgements or retries.
//!
//! # Dependencies
//!
//! The crate builds on `blockraft-types` alone. It uses tokio's channels and locks, never the runtime. Adapters such as
//! `blockraft-transport-quic` implement it; `examples/tcp_transport.rs` is a small adapter in 150 lines.
//!
//! # Example
//!
//! ```
//! use blockraft_transport::{Incoming, Network, Peer, Transport};
//! use blockraft_types::{BootNonce, Incarnation, NodeId};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let peer = |id| Peer { node: NodeId(id), incarnation: Incarnation::from_bytes([id as u8; 16]), boot: BootNonce(7) };
//! let network = Network::new();
//! let one = network.endpoint(peer(1));
//! let two = network.endpoint(peer(2));
//! one.set_peer(NodeId(2), Some(network.address()));
//!
//! assert_eq!(two.receive().await, Some(Incoming::Connected(peer(1))));
//! one.send(NodeId(2), "vote for me".into())?;
//! assert_eq!(two.receive().await, Some(Incoming::Message { from: peer(1), frame: "vote for me".into() }));
//! # Ok::<(), blockraft_transport::SendError>(()) }).unwrap();
//! ```
//!
//! # The contract
//!
//! [`Transport`] documents the seven requirements for an implementation. Callers have three:
//!
//! 1. Keep calling [`receive`](Transport::receive) and [`receive_bulk`](Transport::receive_bulk), from separate tasks.
//! 2. Treat a frame as lost unless the peer responds, and a bulk transfer as stored only when the peer confirms it.
//! 3. Set a timeout on [`bulk`](Transport::bulk).
//!
//! Test an implementation with the conformance [`suite`]. The [`connections`], [`inbox`] and [`bulk_inbox`] modules
//! cover most of the requirements. A [`TransportOpener`] starts the transport for a `RaftNode`.
//!
//! # Errors
//!
//! [`SendError`] and [`BulkError`], one per operation; every variant says what to do next.
//!
//! # Limits
//!
//! A control frame has at most [`FRAME_BYTES_MAX`](limits::FRAME_BYTES_MAX) bytes, a bulk header
//! [`BULK_HEADER_BYTES_MAX`](limits::BULK_HEADER_BYTES_MAX), a bulk body
//! [`BULK_BODY_BYTES_MAX`](limits::BULK_BODY_BYTES_MAX).

// Lets the example, which is also compiled into this crate's tests, refer to the crate by name.
#[cfg(test)]
extern crate self as blockraft_transport;

pub mod address;
pub mod bulk;
pub mod bulk_inbox;
pub mod connections;
pub mod faulty;
pub mod inbox;
#[doc(hidden)]
pub mod internal;
pub mod limits;
pub mod network;
pub mod opener;
pub mod peer;
pub mod policy;
pub mod send;
pub mod status;
pub mod stream;
pub mod suite;
pub mod transport;

mod connect_failure;
mod hooked;
mod probe;

pub use address::PeerAddress;
pub use bulk::{Bulk, BulkError};
pub use connect_failure::ConnectFailure;
pub use faulty::{FaultyTransport, TransportFaultRates};
pub use network::Network;
pub use opener::{Binding, TransportOpener};
pub use peer::Peer;
pub use policy::{AdmitAll, IdentityPolicy, IdentityRefusal};
pub use probe::PeerProbeOutcome;
pub use send::SendError;
pub use status::{CertificateExpiryTimes, NetworkPathStatus, PeerStatus};
pub use transport::{Incoming, Transport};
