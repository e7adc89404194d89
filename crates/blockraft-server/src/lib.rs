//! A durable blockraft node as a library.
//!
//! [`Server::builder`] opens or creates a data directory and starts a [`Server`]. By default, the log and catalog are
//! stored in RocksDB, blocks are stored in segment files, and members communicate over QUIC. You can replace each of
//! these four components. The library installs no signal handlers and never exits the process.
//!
//! # Guides
//!
//! See `docs/rust/embedding.md` and `docs/rust/transports.md` in the repository.
//!
//! # Dependencies
//!
//! This crate combines the node with its default adapters and network APIs. The `blockraft` binary adds signal handling
//! and the command line.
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
//! # let directory = tempfile::tempdir()?;
//! # let dir = directory.path();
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
//! # Find an API
//!
//! - **Blocks:** `Node::get_many` and `Node::batch` read one consistent view. `Block::hash_many` and `verify_many` hash
//!   fast. `blockraft-blockstore` provides the `Blockstore` trait.
//! - **Retries:** `Client` applies a write once, even if its response is lost. With a `Node`, use `Session`.
//! - **Pins and references:** `pin_set`, `open_import`, `collect` and `change_reference` of `Client` and `Node`, and
//!   `Import::publish`.
//! - **Latency:** `Client::put_times_of` and `Node::put_times`.
//! - **Stores:** `BlockStore::vouched` skips rehashing, and `open_bounded` limits open files.
//! - **Operation:** `MembershipChange`, `Authority::succeed` to rotate the CA, and `QuicTransport::refuse_keys` to
//!   revoke keys. For a damaged log, use `RocksLog::salvage_around` and `forced_recovery`.
//! - **Tokens and tenants:** the module `http_tokens` and `Client::set_owner`, with the `admin` client credentials.
//! - **Maintenance:** `Client::can_stop`, and `Client::begin_catalog_audit` with `catalog_audit_of`.
//! - **Backups:** the module `backup`, whose `RootRestore` restores one DAG.
//! - **Your own tasks:** `Node::task_watch` stops the server when one of them dies.
//!
//! # Guarantees
//!
//! These also apply with custom components:
//!
//! 1. A data directory is used by one server at a time, and is created only on request.
//! 2. Once other members detect that a data directory was rolled back, it is never served again.
//! 3. Connections from removed members, and from members whose data directory was replaced, are rejected.
//! 4. A member that lost its log never starts with an empty one.
//!
//! # Recovery
//!
//! - One search finds the newest intact state in a bucket, with the checks of a real restore
//!   (`backup/repository/intact.rs`).
//! - A restore removes and publishes nothing unasked. Restores and forced recovery pause pin expiry before the node
//!   starts (`expiry_pause.rs`), and the pin keeper reads that setting from the same catalog as the pins.
//! - For a log whose replay ends early, `blockraft recover` copies the intact entries around the catalog's position, if
//!   there are any, into a new log.
//!
//! # Errors
//!
//! [`ServerError`], whose [`kind`](ServerError::kind) says what to do next.

pub mod address;
pub mod address_file;
pub mod backup;
pub mod bootstrap_record;
pub mod certificates;
pub mod cluster_settings;
pub mod data_dir;
pub mod http_tokens;
pub mod init;
#[doc(hidden)]
pub mod internal;
pub mod recover;
pub mod renewal_token;
pub mod revoked_keys;
pub mod settings;
pub mod token;

mod assembly;
mod bootstrap;
mod bucket;
mod builder;
mod client_records;
mod denylist_file;
mod durable_file;
mod error;
mod expiry_pause;
mod file_access;
mod files_api;
mod history;
mod http_server;
mod input_rules;
mod location;
mod native;
mod open_files;
mod own_references;
mod parts;
mod rebuild;
mod rehearsal;
mod repair_advice;
mod rollback_verdict;
mod scrub_file;
mod server;
mod shown_certificate;
mod side_threads;
mod stored_fence;
mod supervisor;
mod swarm;
mod tasks;

pub use blockraft_blocks as blocks;
pub use blockraft_client as client;
pub use blockraft_driver::{RaftConfig, RaftConfigError, RaftStats};
pub use blockraft_files as files;
pub use blockraft_http::NodeAccess;
pub use blockraft_log as log;
pub use blockraft_node as node;
pub use blockraft_objects as objects;
pub use blockraft_table::table;
pub use blockraft_transport as transport;
pub use blockraft_types as types;
pub use bootstrap::admission::{AdmitMemberError, AdmittedMember, admit};
pub use bootstrap::plan::{ClusterPlan, ClusterPlanError};
pub use bootstrap::secret::{ClusterSecret, SecretError};
pub use builder::ServerBuilder;
pub use error::{ErrorKind, Removed, ServerError};
pub use files_api::AddError;
pub use parts::custom::{PartError, StoreContext, TransportContext};
pub use server::Server;

#[cfg(test)]
mod tests;
