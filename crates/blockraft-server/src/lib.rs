//! A durable blockraft node as a library.
//!
//! [`Server::builder`] opens or creates a data directory, and returns a running [`Server`]. By default, log and catalog
//! are in RocksDB, blocks are in segment files, and members talk QUIC. Each of the four parts can be replaced. The
//! library handles no signals and never ends the process.
//!
//! # Where it stands
//!
//! Floor 6: the node, its default adapters and its surfaces. The program `blockraft` adds signals and a command line.
//!
//! # Example
//!
//! ```
//! use blockraft_server::Server;
//! use blockraft_server::blocks::{Block, HashCode};
//! use blockraft_server::node::Consistency;
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let folder = tempfile::tempdir()?;
//! # let dir = folder.path();
//! let block = Block::hash(HashCode::Sha2_256, "hello");
//! let server = Server::builder(dir).create_if_missing().set("disk_reserve_bytes", 0).start().await?;
//! server.node().put(block.clone()).await?;
//! server.shutdown().await?;
//!
//! let server = Server::builder(dir).start().await?;
//! let read = server.node().get(*block.multihash(), Consistency::Linearizable).await?;
//! assert_eq!(read.value, Some(block));
//! server.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! For a cluster, give each member a [`ClusterPlan`], or make all data directories with [`init::form`].
//! `examples/own_transport.rs` runs three members over TCP.
//!
//! # Guarantees
//!
//! These hold with any parts:
//!
//! 1. A data directory serves one server at a time, and is created only on request.
//! 2. A data directory that other members find rolled back is never served again.
//! 3. Removed members, and members with another data directory than the known one, are refused.
//! 4. A member never starts with an empty log in place of its own.
//!
//! # Errors
//!
//! [`ServerError`], whose [`kind`](ServerError::kind) says what to do next.

pub mod address;
pub mod backup;
pub mod birth;
pub mod certificates;
pub mod cluster_settings;
pub mod data_dir;
pub mod http_tokens;
pub mod init;
pub mod lost_keys;
pub mod recover;
pub mod renewal_token;
pub mod settings;
pub mod token;
#[doc(hidden)]
pub mod typed;
pub mod whereabouts;

mod assembly;
mod bucket;
mod builder;
mod cure;
mod denylist_file;
mod durable_file;
mod error;
mod folders;
mod formation;
mod http_server;
mod location;
mod open_files;
mod parts;
mod rebuild;
mod rollback_verdict;
mod scrub_file;
mod server;
mod shown_certificate;
mod side_threads;
mod supervisor;
mod swarm;
mod tasks;

pub use blockraft_blocks as blocks;
pub use blockraft_catalog::table;
pub use blockraft_client as client;
pub use blockraft_driver::{RaftConfig, RaftConfigError, RaftStats};
pub use blockraft_files as files;
pub use blockraft_http::NodeAccess;
pub use blockraft_log as log;
pub use blockraft_node as node;
pub use blockraft_objects as objects;
pub use blockraft_transport as transport;
pub use blockraft_types as types;
pub use builder::ServerBuilder;
#[doc(hidden)]
pub use cure::cure_for;
pub use error::{ErrorKind, Removed, ServerError};
pub use folders::AddError;
pub use formation::admission::{AdmitError, Admitted, admit};
#[doc(hidden)]
pub use formation::names::MemberNames;
pub use formation::plan::{ClusterPlan, PlanError};
pub use formation::secret::{ClusterSecret, SecretError};
pub use parts::custom::{PartError, StoreContext, TransportContext};
pub use server::Server;

#[cfg(doctest)]
mod manual;
#[cfg(test)]
mod tests;
