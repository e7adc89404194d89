//! The HTTP server of a blockraft node: IPFS gateway, Kubo RPC, Pinning Service API, web page, health and metrics.
//!
//! This crate is internal to blockraft and has no stable API.
//!
//! Existing IPFS clients can connect to any node of a cluster and see the same content. To serve a running node, set
//! the addresses in an [`HttpConfig`], call [`Server::bind`], and await [`Server::run`]. The manual lists all routes in
//! `docs/reference/http-api.md`.
//!
//! # Invariants
//!
//! - The number of request slots follows from the node's memory budget for transfers, and stalled clients lose theirs
//!   first (`connections/admission.rs`).
//! - Only `health` in `blockraft-protocol` decides whether a cluster is healthy, a member can stop or a node is ready.
//!   This crate, like every front end, displays its results.

pub mod denylist;
pub mod gateway_url;
pub mod handler_state;
pub mod hosts;
pub mod node_access;
pub mod server;
pub mod tls;
pub mod token;

mod access;
mod active_denylist;
mod add_defaults;
mod api_origin;
mod archive;
mod audit;
mod bandwidth;
mod caller;
mod connections;
mod console;
mod cors;
mod deploy;
mod directory_cache;
mod dropped_log_lines;
mod empty_directory;
mod expiry;
mod fetching;
mod gateway;
mod health;
mod metrics;
mod no_quorum;
mod opened_root;
mod overview;
mod own_addresses;
mod owner_access;
mod page;
mod pinning;
mod position;
mod quorum_failure;
mod read_ahead;
mod read_filter;
mod references;
mod response_timeouts;
mod routing;
mod rpc;
mod settings_gate;
mod site_check;
mod traffic;
mod visibility;

pub use active_denylist::ActiveDenylist;
pub use add_defaults::{AddDefaults, ParseAddDefaultsError};
pub use api_origin::{ApiOrigin, ParseApiOriginError};
pub use connections::drain::ConnectionDrain;
pub use connections::trusted_proxy::{ParseTrustedProxyError, TrustedProxy};
pub use denylist::Denylist;
pub use dropped_log_lines::count_dropped_log_line;
pub use gateway_url::GatewayUrl;
pub use handler_state::HttpConfig;
pub use hosts::VirtualHosts;
pub use node_access::NodeAccess;
pub use server::Server;
pub use site_check::is_symbolic_link;
pub use site_check::redirects_warnings;
pub use tls::TlsCertificate;
pub use token::{Token, TokenName, TokenScope};

#[cfg(test)]
mod tests;
