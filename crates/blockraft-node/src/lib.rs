//! A blockraft node, assembled from any log, transport, block store and catalog table.
//!
//! The node is one member of a cluster that keeps content-addressed blocks strongly consistent and durable. This crate
//! connects the seams with their implementations. It knows neither RocksDB nor QUIC, and of terms and votes only
//! "accepted", "not the leader, try that one" and "outcome unknown".
//!
//! # Where it stands
//!
//! ```text
//!             your program, blockraft-service, blockraft (the binary)
//!                                   │ Node: put get has stat delete list pin_set
//!   ┌───────────────────────────────▼──────────────────────────────────┐
//!   │ writer ─► commands in batches ─► here if this node leads, else    │
//!   │           forwarded once, naming the leader's term                │
//!   │ reader ─► read index (one round for all that wait) ─► catalog ─►  │
//!   │           block store, repaired from a peer where damaged         │
//!   │ gate   ─► the data plane (`blockraft-exchange`) in the loop       │
//!   │ plane  ─► performs what the data plane wants: store, push, fetch  │
//!   │ inbox  ─► sorts what arrives, verifies payloads                   │
//!   └──┬───────────────┬────────────────┬───────────────┬──────────────┘
//!   LogStore       Transport       BlockStore      catalog Table
//! ```
//!
//! The crate [`blockraft_member`] makes the decisions: the gate, the catalog as a state machine, the replay at the
//! start, and the courses of reads and writes. It has no threads, tasks, clocks or sockets, and the simulator runs the
//! same code. This crate adds the tasks that wait, and the API.
//!
//! # Threads and tasks
//!
//! Besides the driver's own threads (`raft`, `apply`, `log`, `log-read`), a node has these tokio tasks:
//!
//! - one performs the data plane's effects, with a task for every write or transfer
//! - one reads the control lane
//! - sixteen read and verify bulk transfers
//! - one batches commands
//! - one confirms read indexes
//! - one reports applied entries to the data plane
//! - one assembles snapshots
//! - one measures the replication lag of the members
//! - one ends abandoned imports, and every open import has one to keep it alive
//! - one finishes the release of gradual pins, and one finishes gradual pins that nobody fills any more
//! - one ends the fetches that no member runs
//! - one gives the transport the addresses of the members
//! - one traces how long puts took
//! - one notes the age of log entries, and removes old blocks if told to
//! - one renews blocks after another put, or when an open import may need the blocks
//! - one does the chores for a bucket, and every request of a cold read has one
//! - one restores blocks after the start that the store has lost
//!
//! All of them end with [`Node::shutdown`]. Two more group small writes into rounds, and end with the node's last handle.
//!
//! # Examples
//!
//! A node of its own, in memory. `examples/three_nodes.rs` runs three of them in one process and loses the leader;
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
//! let (node, incarnation, boot) = (NodeId(1), Incarnation::from_bytes([1; 16]), BootNonce(1));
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
//!    another member [remembers](blockraft_member::high_water) a later state of the node, the node refuses to start, or
//!    stops as soon as it hears so.
//! 2. Give every start a fresh [`BootNonce`](blockraft_types::BootNonce) and seed.
//! 3. Before the start, give the transport the addresses of all peers that no configuration names. Only the node may
//!    receive from the transport.
//! 4. When [`Node::stopped`] resolves with any reason but a shutdown, end the process: its storage can't be trusted.
//!
//! # Limits
//!
//! Blocks have at most [`NodeLimits::blocks`] bytes (2 MiB by default). Beyond [`NodeLimits::put_bytes_max`] bytes
//! under way, puts wait. All other bounds are in the configuration of the crates below.

pub mod answer;
pub mod forced_recovery;
pub mod members;
pub mod node;
pub mod parts;
mod renamed;
#[doc(hidden)]
pub mod request_record;
#[doc(hidden)]
pub mod settings_gate;
pub mod start;
pub mod status;
pub mod swarm;
pub mod token;

mod account;
mod audit;
mod cold;
mod driver;
mod dump;
mod folders;
mod gc;
mod health;
mod owners;
mod peers;
mod pins;
mod plane;
mod read;
mod scrub;
mod settings_state;
mod tasks;
mod waiting;
mod work_tracker;
mod write;

pub use account::{Account, ChargeError};
pub use answer::{Answer, Count, ListPage, Written};
pub use blockraft_catalog::{ClusterVersion, DeleteOutcome, Outcome, PutOutcome, Row};
pub use blockraft_catalog::{Owner, OwnerRecord, OwnerUpdate};
pub use blockraft_cold::ColdPolicy;
pub use blockraft_driver::{InForce, RaftConfig, RaftConfigError, RaftStats, Standing, StopReason};
pub use blockraft_exchange::status::StoreStatus;
pub use blockraft_exchange::{Debt, Reserve};
pub use blockraft_member::config::{Identity, NodeConfig, NodeLimits, Origin};
pub use blockraft_member::consistency::Consistency;
pub use blockraft_member::start_error::StartError;
pub use blockraft_member::write_error::{Obstacle, WriteError};
pub use blockraft_member::{
    assembly, batch_course, config, consistency, freshness, gate, high_water, inline_pending, lost_tail, machine,
    payload, read_course, replay, rollback_check, snapshot, start_error, write_error,
};
pub use blockraft_peers::{HeardStarts, heard_starts};
pub use blockraft_transport::CertificateEnds;
pub use blockraft_wire::client::graph::{PinExtent, Sweep};
pub use blockraft_wire::client::{AuditFinding, AuditScope, CatalogAlarm, CatalogAudit};
pub use blockraft_wire::client::{BucketMember, BucketOperation, BucketPhase, BucketStatus, BucketTraffic};
pub use blockraft_wire::client::{NodeHealth, ScrubCursor, StoreHealth};
pub use blockraft_wire::client::{OpenImport, PinOptions, PinOutcome, UnpinExtents, UnpinNames, UnpinOptions};
pub use blockraft_wire::client::{PinRow, PinRows, PinSearch};
pub use cold::admin::BucketError;
pub use cold::bucket::BucketOpener;
pub use folders::root::{Folders, FoldersError};
pub use gc::collection::Survey;
pub use gc::collection_policy::{CollectionMode, CollectionPolicy};
pub use gc::import::{Import, ImportError};
pub use gc::scoped_import::ScopedImport;
pub use gc::{collection, collection_policy, import, import_watch};
pub use members::{MembersError, MembersObstacle, MembersOutcome, NewMember};
pub use node::Node;
pub use owners::OwnerError;
pub use parts::Parts;
pub use pins::gradual_pins::{OpenedPin, PinProgress, ReleaseProgress};
pub use pins::graph::{CollectError, Collected, LinkError, PinError};
pub use pins::linking::Pinning;
pub use pins::listing::Covering;
pub use pins::named_pins::{PinSummaries, PinSummary};
pub use pins::options::ORDER_NOTE;
pub use pins::order::{Order, OrderError};
pub use pins::orders::PinState;
pub use pins::pin_info::PinInfo;
pub use pins::pin_set::PinSet;
pub use pins::references::{Publication, PublishError, ReferenceError};
pub use pins::{gradual_pins, graph, linking, named_pins, references};
pub use plane::exchange_frame::WIRE_VERSIONS;
pub use read::batch::ReadBatch;
pub use read::read_error;
pub use read::read_error::ReadError;
pub use renamed::{attendance, recall, told, witness, witness_format};
pub use scrub::checkpoint::ScrubCheckpoint;
pub use scrub::control::{ScrubRun, ScrubStep};
pub use scrub::file_check::FileCheck;
pub use scrub::state::{ScrubPolicy, ScrubStatus};
pub use start::{start, start_with_loop_task};
pub use status::Status;
pub use tasks::TaskWatch;
pub use write::session::Session;
pub use write::verifier::Verifier;
pub use write::{session, verifier};

/// The released name of [`ReadBatch`].
pub use read::batch::ReadBatch as Batch;
