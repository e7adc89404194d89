//! Connects a blockraft node to the IPFS network: Bitswap, the DHT and IPNS over libp2p.
//!
//! [`Libp2p`] implements the trait [`Swarm`](blockraft_node::swarm::Swarm). Pass it to `ServerBuilder::swarm_opener` of
//! `blockraft-server`, or open a swarm for any node:
//!
//! ```no_run
//! use blockraft_node::Node;
//! use blockraft_node::swarm::{SharingPolicy, SwarmConfig, SwarmError, SwarmOpener};
//! use blockraft_swarm::Libp2p;
//!
//! async fn share(node: Node) -> Result<(), SwarmError> {
//!     let mut config = SwarmConfig::new("swarm");
//!     config.share = SharingPolicy::Marked;
//!     config.listen = vec!["/ip4/127.0.0.1/tcp/4002".to_owned()];
//!     let _swarm = Libp2p.open(node.clone(), config).await?;
//!     node.stopped().await;
//!     Ok(())
//! }
//! ```
//!
//! The swarm hashes and encrypts on the runtime that calls `open`. Use a separate runtime from the node's, so that
//! traffic from unknown peers can't delay Raft heartbeats.
//!
//! The crate is built on `blockraft-node`. No other library of the workspace depends on this crate, or on libp2p.
//!
//! # How it works
//!
//! **Fetching.** Among the providers that have already delivered a block, a fetch asks the one expected to deliver
//! soonest. Once it has waited twice as long as a faster provider would need, it asks that one too. Other providers only
//! get probes, which nothing waits for. `blockraft_node::swarm` traverses the DAG and handles failover.
//!
//! **Serving.** `share.rs` alone decides whether a block is shared, for Bitswap, announcements and routing. It reads the
//! local replica, and needs the leader only to confirm that the cluster settings are current. It rechecks a cached pin and
//! its owner at every use, so unpinning takes effect immediately. The node verifies only a block's checksum, since the
//! receiver hashes the block. If a block is unreadable, the node doesn't respond, because `DONT_HAVE` would be untrue.
//!
//! **Announcing.** New roots have the highest priority, then old roots, then files and directories, then other blocks. A
//! *sweep* sorts a batch of keys by hash, so that one lookup serves all keys of a region. Each burst of provider records
//! is followed by a `FIND_NODE`, whose response serves as the acknowledgement. The saved cursor never moves past an
//! unacknowledged key. A local outage looks like many failing peers, so if most deliveries fail, the sweep tests its
//! connection and sends again before it blames a peer.
//!
//! **IPNS.** A record's sequence number is the log index of the latest change to the name's binding or reference, plus an
//! offset in the binding. All members therefore sign the same value with the same number, and can publish without a
//! leader. A member that reads back a record that outranks its own raises the offset. `name publish` and a restore raise
//! it to the current time, because earlier records may be unreachable. The DHT and each router have separate publishing
//! loops, so an unresponsive router delays no other.
//!
//! # Invariants
//!
//! - Peer and IPNS keys leave a node only for the `admin` client or another member, which gets a peer key only once it
//!   is published or replaced. They never enter a backup that isn't encrypted. Only a committed tombstone deletes a
//!   recorded key (`names/replication.rs`).
//! - Outgoing connections pass the address filter, except those to the operator's `swarm_routers` and `swarm_gateways`.
//!
//! # Resource limits
//!
//! | resource | limit |
//! |---|---|
//! | blocks received but not yet stored | 64 MiB, plus 32 MiB for partial messages |
//! | messages over 64 KiB from peers that the node wants nothing from | 16 MiB; beyond that, the stream is reset |
//! | messages being read from one peer | 8 MiB of messages over 64 KiB, and 256 KiB of smaller ones |
//! | blocks being sent | 64 MiB each for fast and for slow readers, and 4 MiB per peer |
//! | wants from one peer | 1,024; further wants are dropped, as in Kubo |
//! | wants sent to one peer | 128 want-block and 256 want-have |
//! | items of one kind decoded from a message | 4,096 |
//! | idle timeout | 60 s; 300 s for one stream of a peer that sends on another |
//! | connections | 256 incoming, 1,024 outgoing and 3 per peer, with 256 streams each |
//!
//! # Design decisions
//!
//! - Bitswap is our own. The existing crates need an older libp2p, never send `DONT_HAVE`, or write to all peers from one
//!   loop.
//! - The DHT client is our own. libp2p's Kademlia waits for every unresponsive peer in every lookup, and needs one lookup
//!   per announced key. It can't send provider records to chosen peers, or tell whether they were read. The tests use it
//!   as the server.
//! - libp2p's QUIC and TLS aren't used, because their crates would add a second cryptography provider.
//! - Each node has its own peer id. If two nodes shared an id, dialling the second would succeed without reaching it.
//! - DNS resolution and the address filter are our own. libp2p's DNS transport panics on a response with only additional
//!   records. Its filter checks the first IP address, while its TCP transport dials the last.
//! - Yamux is used directly, because libp2p's wrapper lets a connection's windows grow to 1 GiB.
//! - With 128 handshakes in progress, a new connection evicts one. With a plain limit, idle sockets could lock out all
//!   peers.
//! - Private keys are never written to the log, because replicated data ends up in backups and buckets. Members fetch
//!   them from each other over their transport, so a custom transport must encrypt its traffic.

mod address;
mod announcer;
mod backlog;
mod bitswap;
mod candidates;
mod counters;
mod dht;
mod dial_failure;
mod dns;
mod filter;
mod gateways;
mod host;
mod incomplete;
mod muxer;
mod names;
mod neighbours;
mod network_key;
mod opener;
mod peer_list;
mod plan;
mod position;
mod providers;
mod read_ahead;
mod receipts;
mod round;
mod routers;
mod running;
mod share;
mod source;
mod supplier;
mod tasks;
mod transport;
mod web;
mod web_address;

pub use names::key_format::ipns_name_of;
pub use names::keys::check_key_name;
pub use opener::Libp2p;

#[cfg(test)]
mod tests;
