//! Connects a blockraft node to the IPFS network: Bitswap, the DHT and IPNS over libp2p.
//!
//! [`Libp2p`] implements the trait [`Swarm`](blockraft_node::swarm::Swarm). Pass it to `ServerBuilder::swarm_opener` of
//! `blockraft-server`, or open a swarm for any node:
//!
//! ```no_run
//! use blockraft_node::Node;
//! use blockraft_node::swarm::{Sharing, SwarmConfig, SwarmError, SwarmOpener};
//! use blockraft_swarm::Libp2p;
//!
//! async fn share(node: Node) -> Result<(), SwarmError> {
//!     let mut config = SwarmConfig::new("swarm");
//!     config.share = Sharing::Marked;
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
//! Layer 5, built on `blockraft-node`. No other library of the workspace depends on this crate, or on libp2p.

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
