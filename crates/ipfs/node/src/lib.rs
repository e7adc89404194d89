//! A blockraft node, assembled from any log, transport, block store and catalog table.
//!
//! A node is one member of a cluster that stores content-addressed blocks durably and with strong consistency. This
//! crate connects the components through their traits, and depends on neither RocksDB nor QUIC. It sees consensus only
//! as proposal results: accepted, redirected to the leader, or unknown.
//!
//! # Structure
//!
//! ```text
//!             your program, blockraft-server, blockraft-cli
//!                                   │ Node: put get has stat delete list pin_set
//!   ┌───────────────────────────────▼──────────────────────────────────┐
//!   │ writer ─► commands in batches ─► here if this node leads, else    │
//!   │           forwarded once, naming the leader's term                │
//!   │ reader ─► read index (one round for all that wait) ─► catalog ─►  │
//!   │           block store, repaired from a peer where damaged         │
//!   │ gate   ─► the data plane (`payloads`) in the loop                 │
//!   │ plane  ─► performs what the data plane wants: store, push, fetch  │
//!   │ inbox  ─► sorts what arrives, verifies payloads                   │
//!   └──┬───────────────┬────────────────┬───────────────┬──────────────┘
//!   LogStore       Transport       BlockStore      catalog Table
//! ```
//!
//! The `member` module of `blockraft-node-core` contains the sans-IO logic, which the simulator also runs: the payload
//! gate (which holds log entries back until their payloads are stored), the catalog state machine, log replay at
//! startup, and the steps of reads and writes. This crate adds the async tasks and the API.
//!
//! # Threads and tasks
//!
//! In addition to the driver's threads (`raft`, `apply`, `log`, `log-read`), a node runs Tokio tasks that:
//!
//! - perform the data plane's effects (plus one task per write or transfer)
//! - read the control lane
//! - read and verify bulk transfers (sixteen tasks)
//! - batch commands
//! - confirm read indexes
//! - report applied entries to the data plane
//! - assemble snapshots
//! - measure replication lag
//! - close abandoned imports (plus one keep-alive task per open import)
//! - finish releasing gradual pins, and finish abandoned gradual pins
//! - end fetches that no member is running
//! - pass member addresses to the transport
//! - log put latency
//! - track the age of log entries, and remove old blocks if configured
//! - renew blocks that are put again or that an open import may need
//! - maintain tiered storage (plus one task per cold read request)
//! - restore blocks that are missing from the store after startup
//!
//! [`Node::shutdown`] stops all of these. Two more tasks batch small writes, and exit when the last node handle is
//! dropped.
//!
//! # Examples
//!
//! A single in-memory node. `examples/three_nodes.rs` runs three nodes in one process and stops the leader;
//! `examples/swap_a_layer.rs` runs a node on a custom block store.
//!
//! ```
//! use std::sync::Arc;
//!
//! use blockraft_blocks::{Block, HashCode, MemoryStore};
//! use blockraft_catalog::MemoryTable;
//! use blockraft_log::MemoryDisk;
//! use blockraft_node::{Consistency, Identity, NodeConfig, Outcome, Parts};
//! use blockraft_transport::{Network, Peer};
//! use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let node = NodeId(1);
//! let incarnation = Incarnation::from_bytes([1; 16]);
//! let boot = BootNonce(1);
//! let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
//! let parts = Parts {
//!     log: Box::new(MemoryDisk::new().open()),
//!     transport: Arc::new(Network::new().endpoint(Peer { node, incarnation, boot })),
//!     blocks: Arc::new(MemoryStore::new()),
//!     table: Arc::new(MemoryTable::new()),
//! };
//! let genesis = Membership::of_voters([(node, incarnation)]);
//! let node = blockraft_node::start(NodeConfig::new(identity, genesis), parts).await?;
//!
//! let block = Block::hash(HashCode::Sha2_256, "hello");
//! assert_eq!(node.put(block.clone()).await?.outcome, Outcome::Created);
//! let read = node.get(*block.multihash(), Consistency::Linearizable).await?;
//! assert_eq!(read.value, Some(block));
//! node.shutdown().await;
//! # Ok(())
//! # }
//! ```
//!
//! # The contract
//!
//! 1. Format data directories once. Never start a member from a copy, or with an empty log in place of a lost one. If
//!    another member [remembers](blockraft_driver::high_water) a later state of the node, the node refuses to start, or
//!    stops as soon as it finds out.
//! 2. Give every start a fresh [`BootNonce`](blockraft_types::BootNonce) and seed.
//! 3. Before the start, give the transport the addresses of all peers that aren't listed in a Raft configuration. Only
//!    the node may receive from the transport.
//! 4. When [`Node::stopped`] resolves with any reason but a shutdown, exit the process, because its storage can't be
//!    trusted.
//!
//! # Invariants
//!
//! - The crate gets tasks, threads, the wall clock and randomness only from `runtime.rs`, so that it can run in virtual
//!   time. That file lists the rules for reproducible runs.
//! - No node, not even the leader, appends an entry before the payload is durable on its own disk. A follower with a
//!   full disk may later drop a payload, but only if a committed state beyond the end of its log no longer needs it.
//! - A complete pin is released only when a client removes or replaces it, when it has expired by the clocks of a
//!   majority of the voters, or when its reference no longer keeps that version.
//! - A user's reference keeps its current content pinned (`node/references.rs`).
//! - With garbage collection off, a block is deleted automatically only if a single tenant stored it, and it is neither
//!   pinned nor charged to a quota.
//! - During a catalog alarm, garbage collection is stopped and nothing is deleted from the bucket.
//! - A block is evicted only after its pack is verified and its log entries are compacted. An object is deleted from
//!   the bucket only on the basis of committed, irreversible state, and through the delete guard. A cluster that was
//!   replaced refuses writes. The module `tiering` of `blockraft-node-core` has the rules.
//! - Only pins fetch from the IPFS network; reads never do.
//!
//! # Limits
//!
//! [`NodeLimits::blocks`] limits the block size (2 MiB by default). Puts wait when more than
//! [`NodeLimits::put_bytes_max`] bytes are in flight. All other limits are configured in the lower layers.

pub mod forced_recovery;
#[doc(hidden)]
pub mod internal;
pub mod members;
pub mod node;
pub mod parts;
pub mod read_response;
pub mod start;
pub mod status;
pub mod swarm;
pub mod token;

mod account;
mod audit;
mod charge_error;
mod consensus_loop;
mod data_plane;
mod driver;
mod dump;
mod error_kinds;
mod gc;
mod members_error;
mod mfs;
mod owners;
mod peers;
mod pins;
mod read;
mod request_record;
mod runtime;
mod scrub;
mod settings_gate;
mod settings_state;
mod simulation;
mod task_handle;
mod tasks;
mod tiering;
mod upload;
mod version;
mod waiters;
mod work_tracker;
mod write;

pub use account::QuotaAccount;
pub use blockraft_blocks::error_kind::ErrorKind;
pub use blockraft_catalog::{BlockRecord, ClusterVersion, DeleteOutcome, Outcome, PutOutcome};
pub use blockraft_catalog::{Owner, OwnerRecord, OwnerUpdate};
pub use blockraft_driver::{ActiveMembership, MembershipStatus, RaftConfig, RaftConfigError, RaftStats, StopReason};
pub use blockraft_node_core::member::config::{Identity, NodeConfig, NodeLimits, Origin};
pub use blockraft_node_core::member::consistency::Consistency;
pub use blockraft_node_core::member::start_error::StartError;
pub use blockraft_node_core::member::write_error::{NotProposedReason, WriteError};
pub use blockraft_node_core::payloads::status::StoreStatus;
pub use blockraft_node_core::payloads::{QuorumSafetyMargin, ReplicationLag};
pub use blockraft_node_core::tiering::TieringPolicy;
pub use blockraft_peers::ClonedMemberDetector;
pub use blockraft_protocol::client::ClusterTime;
pub use blockraft_protocol::client::dag::{GcPageResult, PinExtent};
pub use blockraft_protocol::client::{AuditFinding, CatalogAlarm, CatalogAudit, CatalogAuditScope};
pub use blockraft_protocol::client::{BucketOperation, BucketPhase, BucketStatus, BucketTraffic, MemberBucketStatus};
pub use blockraft_protocol::client::{LeaderTransfer, LeaderTransferRefusal};
pub use blockraft_protocol::client::{NodeHealth, ScrubCursor, StoreHealth};
pub use blockraft_protocol::client::{
    OpenImport, PinEdit, PinOptions, PinOutcome, UnpinExtentFilter, UnpinNames, UnpinOptions,
};
pub use blockraft_protocol::client::{PinRow, PinRows, PinSearch};
pub use blockraft_transport::CertificateExpiryTimes;
pub use charge_error::QuotaChargeError;
pub use data_plane::exchange_frame::WIRE_VERSIONS;
pub use error_kinds::error_kind;
pub use gc::continuous::UnpinnedBlockSummary;
pub use gc::import::{Import, ImportError};
pub use gc::policy::{GcMode, GcPolicy};
pub use gc::scoped_import::ScopedImport;
pub use gc::sweep::{GcPage, GcPageError};
pub use members::{MemberChangeBlocker, MemberChangeOutcome, MembersError, NewMember};
pub use mfs::root::{Mfs, NodeMfsError};
pub use node::Node;
pub use owners::OwnerError;
pub use parts::Parts;
pub use pins::dag::{PinError, RecordLinksError};
pub use pins::gradual_pins::{OpenedPin, PinProgress, ReleaseProgress};
pub use pins::listing::CoveringPinsPage;
pub use pins::options::PIN_REQUEST_NOTE;
pub use pins::pin_info::PinInfo;
pub use pins::pin_request::{PinRequest, PinRequestError};
pub use pins::pin_requests::PinState;
pub use pins::pin_set::PinSet;
pub use pins::pin_set::Pinning;
pub use pins::references::{PublishError, PublishRequest, ReferenceError};
pub use read::batch::ReadBatch;
pub use read::read_error::ReadError;
pub use read_response::{BlockCount, ListPage, ReadResponse, Written};
pub use scrub::checkpoint::ScrubCheckpoint;
pub use scrub::control::{ScrubRun, ScrubStep};
pub use scrub::file_check::DeletedFileCheck;
pub use scrub::state::{ScrubPolicy, ScrubStatus};
pub use start::{start, start_with_loop_task};
pub use status::Status;
pub use tasks::TaskFailureWatcher;
pub use tiering::admin::BucketError;
pub use tiering::bucket::BucketOpener;
pub use write::session::Session;
pub use write::verifier::HashVerifier;

#[cfg(test)]
extern crate self as blockraft_node;
#[cfg(test)]
mod testing;
