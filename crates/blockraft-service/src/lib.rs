//! The native client protocol, served from a node.
//!
//! The service takes requests from a [`ClientListener`](blockraft_transport_quic::ClientListener), lets the node
//! perform them, and sends the answers back. It knows the node's API and the wire format, but no consensus.
//!
//! # Where it stands
//!
//! Floor 5, beside `blockraft-client`, the other end of the protocol. The binary puts both over a node.
//!
//! # The contract
//!
//! 1. Bytes from clients become blocks only if they hash to their names. Otherwise the whole request is refused, before
//!    any block is stored or sent.
//! 2. A refusal tells the client how to go on. "Nothing was done" is said only if it is certain for every block of the
//!    request. The outcome of a partly executed batch is unknown.
//! 3. Requests are independent of each other, and bounded in number and, by the listener, in bytes. Further requests
//!    are refused as busy, which is safe to retry.
//! 4. Answers hold a bounded number of bytes of blocks until clients have taken them, answers to a single client at
//!    most half of it. An answer without room for its blocks is refused as overloaded. Blocks that don't fit into an
//!    answer are left out.

mod actions;
mod answer_room;
mod audit;
mod buckets;
mod dumps;
mod graphs;
mod inspections;
mod lifetimes;
mod names;
mod operations;
mod owners;
mod pin_lists;
mod pinning;
mod read_failures;
mod reads;
mod references;
pub mod served;
pub mod service;
mod status;
mod swarm;

pub use served::About;
pub use service::{Answering, Service};

#[cfg(test)]
mod tests;
