//! blockraft's network: QUIC between authenticated nodes and clients, under the cluster's own certificate authority.
//!
//! [`QuicTransport`] is a [`Transport`](blockraft_transport::Transport) over one UDP port, on which a node also serves
//! its clients ([`ClientListener`], [`ClientConnection`]). The crate is not a general QUIC library, trusts no public
//! authority, and knows nothing of the messages that it carries.
//!
//! ```text
//!  node 1                                     node 2
//!  ──────                                     ──────
//!  send    ─▶ queue ─▶ control connection ─▶ inbox  ─▶ receive         one stream, frames in order
//!  bulk    ─▶ credit ─▶ bulk connection    ─▶ budget ─▶ receive_bulk    one stream for each transfer
//!  ClientListener ◀─ client connections ◀─ ClientConnection             one stream for each request
//! ```
//!
//! # Where it stands
//!
//! Floor 2, an adapter for the seam of `blockraft-transport`. The transport's tasks, all ended by `close` or by
//! dropping the transport: one that accepts, one per handshake, one per peer to dial, one per connected peer, one per
//! incoming transfer or request, and quinn's own.
//!
//! # Example
//!
//! For a `RaftNode`, [`Quic::from_secret`] is all that is needed. The example binds two transports by hand, without Raft.
//!
//! **Under Raft, [`AdmitAll`] alone is not safe:** a wiped member returns under its old id and votes without its log, which
//! can lose acknowledged writes. Use an [`IdentityPolicy`] that refuses a known id with another incarnation, as `RaftNode`
//! does.
//!
//! ```
//! use std::sync::Arc;
//!
//! use blockraft_transport::{Incoming, Peer, Transport};
//! use blockraft_transport_quic::{AdmitAll, Authority, QuicConfig, QuicLimits, QuicTransport, ResetKey, Subject};
//! use blockraft_types::{BootNonce, ClusterId, Incarnation, NodeId};
//!
//! # tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
//! let cluster = ClusterId::from_bytes([7; 16]);
//! let authority = Authority::generate(cluster)?;
//! let node = |id: u64| {
//!     let (node, incarnation) = (NodeId(id), Incarnation::from_bytes([id as u8; 16]));
//!     QuicTransport::bind(QuicConfig {
//!         listen: ([127, 0, 0, 1], 0).into(),
//!         credentials: authority.issue(&Subject::Node { cluster, node, incarnation }).expect("a fresh certificate"),
//!         cluster,
//!         node,
//!         incarnation,
//!         boot: BootNonce(1),
//!         reset_key: ResetKey::from_bytes([id as u8; 64]),
//!         wire_versions: 1..=1,
//!         policy: Arc::new(AdmitAll), // Not for the members of a Raft group: see above.
//!         limits: QuicLimits::default(),
//!     })
//! };
//! let ((one, _clients), (two, _)) = (node(1)?, node(2)?);
//! one.set_peer(NodeId(2), Some(two.local_address().into()));
//! let Some(Incoming::Connected(Peer { node, .. })) = two.receive().await else { panic!("nobody came") };
//! assert_eq!(node, NodeId(1));
//! two.close().await;
//! # Ok::<(), Box<dyn std::error::Error>>(()) })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # The contract
//!
//! 1. *Identity.* Only TLS 1.3, with certificates on both ends, and separate protocol names for peers and clients. A
//!    certificate has exactly one name ([`Subject`]), compared exactly. The [`Hello`](hello::Hello) on each connection
//!    has to agree with the name, and an [`IdentityPolicy`] has the last word. An unknown id with a good certificate is
//!    admitted.
//! 2. *No replay.* Without early data, tickets and resumption, every connection authenticates anew.
//! 3. *Typed refusals.* A connection is closed with a [`Refusal`]; [`QuicTransport::refusals`] counts refusals, and
//!    traces are limited in rate. All refusals inside TLS are counted as `Handshake`.
//! 4. *Two connections per pair*, so that unread bulk data can't use up the credit of frames. A node dials when it has
//!    the other's address. Of two simultaneous dials the lower id's stays, on both ends, and an overtaken dial is given
//!    up before its Hello. A restarted node's new connection replaces the old one at once.
//! 5. *Automatic reconnection*, after pauses that double from 50 ms to 2 s with jitter. A node that restarts on the
//!    same address with its [`ResetKey`] ends its peers' dead connections at the next datagram.
//! 6. *A transfer has arrived* when the receiver has confirmed it, after reading it whole. A transfer waits for room
//!    for at most a second and is then refused.
//!
//! # Errors
//!
//! [`ShortSecret`], [`BindError`], [`SocketFailed`], [`ConnectError`], [`RequestError`] (which says whether the request may have been
//! carried out), [`RespondError`], and the errors of the seam.
//!
//! # Limits
//!
//! All in [`limits`]. Live connections outlast the validity of their certificates, which [`QuicTransport::renew`]
//! replaces while the node runs. The membership decides which nodes count, a policy decides which nodes are refused, and
//! [`QuicTransport::refuse_keys`] refuses lost keys of nodes and clients, live connections included. Clients don't know
//! that list: the holder of a node's lost key can still answer a client that dials the holder's address.

mod buffers;
pub mod client;
mod endpoint;
mod frame;
mod handshakes;
pub mod hello;
pub mod limits;
pub mod listen;
pub mod lost_keys;
mod opener;
mod peer;
pub mod pki;
pub mod policy;
pub mod refusal;
mod socket;
pub mod subject;
mod tasks;
pub mod tls;
pub mod transport;
mod trust;

pub use client::connection::{ClientConnection, ConnectError, RequestError};
pub use client::listener::{ClientListener, ClientRequest, RespondError, Responder};
pub use endpoint::ResetKey;
pub use limits::QuicLimits;
pub use lost_keys::KeyFingerprint;
pub use opener::{Quic, ShortSecret};
pub use pki::authority::Authority;
pub use pki::credentials::Credentials;
pub use pki::holders::{HeldCertificate, held_certificates};
pub use policy::{AdmitAll, IdentityPolicy, IdentityRefusal};
pub use refusal::Refusal;
pub use subject::{ClientName, Subject};
pub use transport::{BindError, QuicConfig, QuicTransport, SocketFailed};

#[cfg(test)]
mod tests;
