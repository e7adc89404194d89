//! Replicates your state machine with Raft.
//!
//! You implement [`App`], which defines your commands, `apply` and snapshots. [`RaftNode`] bootstraps the group,
//! handles membership changes, compacts the log, transfers snapshots of any size and serves linearizable reads. It
//! forwards commands to the leader and retries them without applying them twice. A member whose data was wiped or
//! rolled back doesn't vote.
//!
//! # Guides
//!
//! The guides are in the repository's `docs/rust`. Start with `state-machine.md`, which builds a durable program, and then
//! read `raft-groups.md` to operate a group. To replicate a block store, use `blockraft-raft-blocks`. The crate `blockraft`
//! re-exports both crates, together with logs and a transport.
//!
//! # Related crates
//!
//! This crate builds on `blockraft-driver` and `blockraft-peers`. For production, use `blockraft`, or add
//! `blockraft-log-file` and `blockraft-transport-quic` to this crate, as the example service `job-queue` does.
//! `blockraft-testkit` simulates faults. The IPFS node doesn't use this crate, because it replicates block data outside
//! the log and has its own stored formats.
//!
//! # Example
//!
//! ```
//! use blockraft_raft::{App, Snapshot, SnapshotReader};
//! use blockraft_raft::{MemoryStorage, Network, NodeId, RaftNode};
//!
//! struct Sum(u64);
//!
//! impl App for Sum {
//!     type Command = u64;
//!     type Reply = u64;
//!
//!     fn apply(&mut self, number: u64) -> u64 {
//!         self.0 = self.0.saturating_add(number);
//!         self.0
//!     }
//!
//!     fn snapshot(&self) -> Snapshot {
//!         Snapshot::of_items([self.0])
//!     }
//!
//!     fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> std::io::Result<()> {
//!         self.0 = snapshot.item()?;
//!         Ok(())
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), blockraft_raft::Error> {
//! let network = Network::new();
//! let mut nodes = Vec::new();
//! for id in 1..=3 {
//!     let builder = RaftNode::builder(NodeId(id), Sum(0))
//!         .members("1=a:7000,2=b:7000,3=c:7000")
//!         .transport(network.clone());
//!     nodes.push(builder.in_memory(&MemoryStorage::new()).start().await?);
//! }
//! assert_eq!(nodes[0].append_entry(2).await?, 2);
//! assert_eq!(nodes[1].append_entry(3).await?, 5);
//! assert_eq!(nodes[2].read(|sum| sum.0).await?, 5);
//! # Ok(())
//! # }
//! ```
//!
//! # Invariants
//!
//! - A command is refused before it is committed if it is too large, a member can't decode it, the store rejects its
//!   block, or it would fill a voter's volume (`node.rs`).
//! - A backup is read back before it replaces a file.
//! - A member bootstraps no group with `bootstrap_if(false)`, beside a labelled block store, or after a failed restore
//!   (`opened_storage.rs`).
//! - A member keeps the blocks in its log when a snapshot replaces that log (`external/salvage.rs`). Membership changes
//!   wait until enough members have all blocks (`completeness.rs`); `blockraft-raft-blocks` has the argument.
//! - A simulated member uses no threads, real clocks or unseeded randomness. Every `select!` is `biased`, and no code
//!   iterates over a hash map.
//! - The crate and its dependencies need no IPFS crate and no C compiler.
//!
//! # Limits
//!
//! A command has at most [`COMMAND_BYTES_MAX`] bytes, and a group at most 16 members. Snapshots are written to files,
//! so the data directory needs space for two snapshots, and for one more per member that is receiving a snapshot.

mod addresses;
mod admin;
mod admission;
mod announcement;
mod app;
mod applied;
mod applied_protocol;
mod backup;
mod batch;
mod bootstrap;
mod builder;
mod bulk_lane;
mod cancellable;
mod candidacy;
mod committed;
mod comparison;
mod completeness;
mod digest;
mod error;
mod external;
mod flusher;
mod health;
mod inbox;
#[doc(hidden)]
pub mod internal;
mod lag;
mod leadership;
mod log_limit;
mod machine;
mod member;
mod member_commands;
mod member_list;
mod message;
mod monitor;
mod node;
mod observer;
mod observing;
mod opened_storage;
mod outbox;
mod partial_effect;
mod policy;
mod proposer;
mod recovery;
mod reports;
mod requests;
mod running_member;
mod schema;
mod shared;
mod snapshot;
mod state;
mod storage;
mod tasks;
#[cfg(test)]
mod tests;
mod transfer;
mod upgrade;
mod versions;
mod voters;
mod writes;

pub use blockraft_driver::{RaftConfig, RaftStats};
pub use blockraft_transport::Network;
pub use blockraft_types::{LogIndex, Membership, NodeId, Position, Role, Term};

pub use app::{App, Database, RequestTable};
pub use batch::COMMAND_BYTES_MAX;
pub use builder::Builder;
pub use comparison::{Agreement, Comparison};
pub use error::{Error, ErrorKind};
pub use external::attachment::{LocalStoreRecord, NewMemberInfo, StoreAttachment};
pub use external::command::{EncodedCommand, OriginalCommand};
pub use external::data::ExternalData;
pub use external::peers::Peers;
pub use external::report::{BlockHealth, StoreReport};
pub use external::store::{BlockRepairer, ExternalCommands, ExternalStore, SnapshotPurpose, StoreFuture};
pub use health::PeerHealth;
pub use leadership::Leadership;
pub use node::RaftNode;
pub use observer::{MemberMeasurement, MemberStatus, RequestKind, RequestOutcome, StoreStatus};
pub use requests::deduplicated::Deduplicated;
pub use requests::request::{Request, RequestError};
pub use snapshot::{Snapshot, SnapshotReader};
pub use storage::memory::MemoryStorage;
