//! A QUIC transport for nodes and clients, with mutual TLS and a per-cluster certificate authority (CA).
//!
//! [`QuicTransport`] is a [`Transport`](blockraft_transport::Transport) over one UDP port, on which a node also serves
//! its clients ([`ClientListener`], [`ClientConnection`]). The crate is not a general QUIC library, trusts no public
//! CA, and doesn't interpret the messages that it carries.
//!
//! ```text
//!  node 1                                     node 2
//!  ──────                                     ──────
//!  send    ─▶ queue ─▶ control connection ─▶ inbox  ─▶ receive         one stream, frames in order
//!  bulk    ─▶ credit ─▶ bulk connection    ─▶ budget ─▶ receive_bulk    one stream for each transfer
//!  ClientListener ◀─ client connections ◀─ ClientConnection             one stream for each request
//! ```
//!
//! # Dependencies
//!
//! The crate implements the traits of `blockraft-transport`. Besides quinn's tasks, it runs one accept task and one
//! task for each handshake, peer to dial, connected peer, and incoming transfer or request. Closing or dropping the
//! transport stops them all.
//!
//! # Features
//!
//! `ring`, the default, and `aws-lc-rs` select the provider of cryptography; one of them is required. Choose the one that
//! your program's other users of rustls have, because rustls's plain `ClientConfig::builder()` panics if a program enables
//! both and installs no default. Members with different providers connect, and read each other's credentials.
//!
//! Cipher suites and key exchanges are rustls's defaults for the provider, and new keys have rcgen's default type. Only
//! `aws-lc-rs` has a post-quantum key exchange. A handshake takes one round trip, or two when a member with `aws-lc-rs`
//! dials one with `ring`.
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
//!     let node = NodeId(id);
//!     let incarnation = Incarnation::from_bytes([id as u8; 16]);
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
//! let (one, _clients) = node(1)?;
//! let (two, _) = node(2)?;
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
//! 1. *Authentication.* Connections use mutual TLS 1.3, with separate protocol names for peers and clients. A
//!    certificate has exactly one name ([`Subject`]), which must exactly match the connection's
//!    [`Hello`](hello::Hello). An [`IdentityPolicy`] makes the final decision. An unknown id with a valid certificate
//!    is admitted.
//! 2. *No replay.* Early data, session tickets and resumption are disabled, so every connection is fully authenticated.
//! 3. *Typed rejections.* A rejected connection is closed with a [`ConnectionCloseReason`]. [`QuicTransport::refusals`] counts them,
//!    and their logging is rate-limited. All TLS failures count as `Handshake`.
//! 4. *Two connections per pair of nodes*, so that unread bulk data can't exhaust the flow control window for frames. A
//!    node dials any peer whose address it knows. If both dial at once, both keep the connection from the lower id, and
//!    a superseded dial is abandoned before its Hello. A restarted node's connection replaces the old one: at once if
//!    it comes from the node's address, and otherwise when the old process has been silent for three seconds. If that
//!    process responds, [`IdentityPolicy::admit_beside`] decides.
//! 5. *Automatic reconnection*, with exponential backoff from 50 ms to 2 s and jitter. A node that restarts on the same
//!    address with its [`ResetKey`] resets its peers' stale connections on their next datagram. The addresses of a host
//!    name are tried concurrently, 250 ms apart.
//! 6. *Acknowledged transfers.* A transfer completes when the receiver has read all of it and acknowledged it. It is
//!    rejected if the receiver has no capacity for it within a second.
//!
//! # Errors
//!
//! [`SecretTooShortError`], [`BindError`], [`SocketFailedError`], [`ConnectError`], [`RequestError`] (which says whether the request
//! may have been executed), [`RespondError`], and the errors of `blockraft-transport`.
//!
//! # Limits
//!
//! See [`limits`]. Established connections stay open after their certificates expire, and [`QuicTransport::renew`]
//! replaces certificates without a restart. Raft membership determines which nodes take part in consensus, and the
//! policy determines which are rejected. [`QuicTransport::refuse_keys`] revokes node and client keys, including on open
//! connections. Clients don't have the revocation list, so the holder of a revoked node key can still impersonate that
//! node to a client that dials the holder's address.

mod address_race;
mod buffers;
pub mod client;
mod endpoint;
mod frame;
mod handshakes;
pub mod hello;
pub mod limits;
pub mod listen;
mod opener;
mod peer;
pub mod pki;
pub mod policy;
mod provider;
pub mod refusal;
pub mod revoked_keys;
mod socket;
pub mod subject;
mod tasks;
pub mod tls;
pub mod transport;
mod trust;

pub use client::connection::{ClientConnection, ConnectError, RequestError};
pub use client::listener::{ClientListener, ClientRequest, ClientResponder, RespondError};
pub use endpoint::ResetKey;
pub use limits::QuicLimits;
pub use opener::{Quic, SecretTooShortError};
pub use pki::authority::Authority;
pub use pki::credentials::Credentials;
pub use pki::holders::{HeldCertificate, held_certificates};
pub use policy::{AdmitAll, IdentityPolicy, IdentityRefusal};
pub use refusal::ConnectionCloseReason;
pub use revoked_keys::KeyFingerprint;
pub use subject::{ClientName, Subject};
pub use transport::{BindError, QuicConfig, QuicTransport, SocketFailedError};

#[cfg(test)]
mod tests;
