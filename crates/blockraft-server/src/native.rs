//! The server side of the native client protocol.
//!
//! The service accepts requests from a [`ClientListener`](blockraft_transport_quic::ClientListener), executes them on
//! the node and sends the responses. It uses the node's API and the wire format, and contains no consensus logic.
//! `blockraft-client` implements the client side.
//!
//! # The contract
//!
//! 1. Blocks from clients are verified against their hashes. A mismatch rejects the whole request before any block is
//!    stored or replicated.
//! 2. A rejection tells the client what to do next. It reports that nothing was applied only if that is certain for
//!    every block in the request. The outcome of a partly executed batch is unknown.
//! 3. Requests are independent. The service limits their number, and the listener limits their total size. Excess
//!    requests are rejected as busy and are safe to retry.
//! 4. The block data buffered for responses is limited, and one client can use at most a quarter of the node's memory
//!    budget. When that buffer is full, a request is rejected as overloaded. Blocks that don't fit in one response are
//!    omitted.

mod actions;
mod audit;
mod buckets;
mod dags;
mod dumps;
mod host_cache;
mod inspections;
mod lifetimes;
mod operations;
mod owners;
mod pin_lists;
mod pinning;
mod read_failures;
mod reads;
mod references;
mod response_budget;
mod served_node;
mod service;
mod status;
mod swarm;

pub use served_node::NodeInfo;
pub use service::{OutgoingResponse, Service};

#[cfg(test)]
mod tests;
