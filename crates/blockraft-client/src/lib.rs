//! The native client for a blockraft cluster, with failover and block verification, over QUIC.
//!
//! A [`Client`] sends its requests to one member of the cluster. If that member crashes, stops or becomes unreachable,
//! the client fails over to another, including members that it discovered from the cluster. Consecutive small writes
//! are sent [directly to the leader](Client::route_small_writes_to_leader).
//!
//! The client has no cache and doesn't interpret block contents.
//!
//! ```text
//!   put · get · has · stat · delete · list          status_of · status_all
//!            │                                             │
//!        batches        split to fit the request limits    │
//!            │                                             │
//!        attempts       member selection, retries and deadlines
//!            │                                             │
//!         slots         one connection per member, and its health
//!            │                                             │
//!            └──────────────▶ blockraft-transport-quic ◀───┘
//! ```
//!
//! # Dependencies
//!
//! The client speaks the `blockraft-protocol` protocol over `blockraft-transport-quic` and is independent of node
//! internals. The [`types`] module re-exports the lower-layer types that callers need.
//!
//! # Example
//!
//! ```no_run
//! use std::path::Path;
//!
//! use blockraft_client::{Block, Client, ClientConfig, Codec, Consistency, HashCode};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect(ClientConfig::load(Path::new("blockraft-data/client"))?).await?;
//!
//! let block = Block::hash(HashCode::Sha2_256, "hello world");
//! client.put(block.clone()).await?;
//!
//! let cid = block.cid(Codec::RAW);
//! assert_eq!(client.get(&cid, Consistency::Confirmed).await?, Some(block));
//! client.close().await;
//! # Ok(())
//! # }
//! ```
//!
//! # Guarantees
//!
//! 1. *Verified reads.* Every received block is hashed. A mismatch is logged (`received_wrong_bytes`), and the block is
//!    requested from another member.
//! 2. *No duplicate writes.* The first write opens a session. If a response is lost, the client retries on the same or
//!    another member, and the cluster applies the write once. The result is `Unknown` only if no member responds in
//!    time or the session has expired; a cluster keeps the 4,096 most recently used sessions. With
//!    [`UnknownOutcomePolicy::Surface`], puts don't use a session.
//! 3. *Monotonic reads.* Each request carries the highest [`position`](Client::position) of any earlier response.
//! 4. *Fast failover.* The failure of a nearby node delays reads and session writes by less than 300 ms, whether its
//!    port is closed or it stops responding. A put without a session returns `Unknown`: within the same time if the
//!    port is closed, otherwise after [`silence_max`](ClientOptions::silence_max).
//! 5. *Timeouts.* Each call, or each batch of a `…_many` call, finishes within
//!    [`request_time_max`](ClientOptions::request_time_max), unless blocks are still being transferred over a slow
//!    link. A put that hits full disks or is partly applied may take up to 40 s longer.
//!
//! Any call can be cancelled. A cancelled read has no effect. A cancelled write may still be applied until a later
//! write of the same block completes.
//!
//! # Errors
//!
//! Each operation has its own error enum, with the variants `Unavailable` (not applied; retry later), `Unknown`
//! (possibly applied) and `Refused` (a retry would also fail). Its `kind()` is an [`ErrorKind`], which is the same type for
//! all operations. For an error of `blockraft-files`, call [`error_kind`], which also inspects the causes.
//!
//! # Limits
//!
//! At most [`requests_max`](ClientOptions::requests_max) requests are in flight at once; further calls wait. A batch
//! holds at most [`BLOCKS_MAX`](blockraft_protocol::client::BLOCKS_MAX) blocks and
//! [`batch_bytes_max`](ClientOptions::batch_bytes_max) bytes, or a single larger block. A session can run at most 4,096
//! blocks ahead of its oldest unacknowledged write; further writes wait.
//!
//! The client spawns tasks to open connections, to send batched small writes and to refresh the member list. It
//! refreshes the list every two seconds while in use, and every 100 ms while a small write is pending at the leader. If
//! all known members are replaced while the client is idle, you must give it a new address.

pub mod access;
mod attempts;
mod batches;
mod bucket;
mod can_stop;
pub mod client;
mod cluster_time;
pub mod config;
pub mod cover;
pub mod credentials_dir;
pub mod delete;
mod dial;
mod dump;
mod duplicates;
mod error_kinds;
mod fetches;
mod first_member;
pub mod get;
pub mod import;
mod inspection;
#[doc(hidden)]
pub mod internal;
mod key_list;
mod key_set;
mod known_members;
mod leader_route;
mod leadership;
mod lifetimes;
pub mod list;
mod member_handle;
pub mod members;
mod old_node;
mod owners;
mod pin_list;
mod pin_search;
mod pin_set;
pub mod pins;
mod pool;
mod present;
mod progress;
pub mod put;
mod read_ahead;
mod read_failure;
pub mod references;
mod reports;
mod scoped_import;
mod session;
pub mod stat;
pub mod status;
mod swarm;
pub mod target;
mod typed_request;
pub mod types;
pub mod unavailable;
mod write;
mod write_batcher;

pub use access::ClientWithConsistency;
pub use blockraft_blocks::error_kind::ErrorKind;
pub use blockraft_protocol::client::ClusterTime;
pub use blockraft_protocol::client::dag::{
    GcMode, GcPageResult, GcRunMode, PinExtent, PinId, PinProgress, UnpinnedBlockSummary,
};
pub use blockraft_protocol::client::swarm::{FetchPhase, FetchStatus, IpnsKey, PrivateKey, SwarmFailureKind};
pub use blockraft_protocol::client::{AuditFinding, CatalogAlarm, CatalogAudit, CatalogAuditScope};
pub use blockraft_protocol::client::{BucketOperation, BucketPhase, BucketStatus, BucketTraffic, MemberBucketStatus};
pub use blockraft_protocol::client::{
    ChangeMembersOutcome, Consistency, Histogram, ListCursor, ListedBlock, ListedReference, NodeStatus, OpenImport,
    PinEdit, PinOptions, PutOutcome, PutStageDurations, PutStageLatencies, Reference, ReferenceChange,
    ReferenceVersion, UnpinExtentFilter, UnpinNames, UnpinOptions, VersionRetention,
};
pub use blockraft_protocol::client::{LeaderTransfer, LeaderTransferRefusal};
pub use blockraft_protocol::client::{ListedOwner, OwnerRemovalOutcome, OwnerUpdate};
pub use blockraft_protocol::client::{NodeHealth, ScrubCursor, ScrubPage, StoreHealth};
pub use blockraft_protocol::client::{PinRow, PinRows, PinSearch};
#[doc(inline)]
pub use blockraft_protocol::health::CanStopDecision;
pub use bucket::BucketError;
pub use can_stop::StopSafetyVerdict;
pub use client::{Client, ConnectError};
pub use config::{ClientConfig, ClientOptions, MemberAddress, UnlistedMemberPolicy};
pub use cover::{CoveringPin, CoveringPinPage};
pub use credentials_dir::{LoadCredentialsError, SaveCredentialsError};
pub use delete::{DeleteError, DeleteOutcome};
pub use error_kinds::error_kind;
pub use fetches::FetchRequestOutcome;
pub use get::GetError;
pub use import::Import;
pub use inspection::InspectStorageError;
pub use key_list::{ClusterKey, KeyList, SELF_KEY};
pub use key_set::{IpnsRecordOptions, KeyChangeOutcome, KeySet};
pub use leadership::LeadershipTransferError;
pub use list::{ListError, ListPage};
pub use members::ChangeMembersError;
pub use pin_list::{NamedPin, PinList};
pub use pin_set::PinSet;
pub use pins::{DagError, GcPage, PinOutcome};
pub use put::{PutError, UnknownOutcomePolicy};
pub use references::ReferencePage;
pub use scoped_import::ScopedImport;
pub use stat::StatError;
pub use status::StatusError;
pub use swarm::{ResolvedName, SwarmError};
pub use target::BlockKey;
pub use types::{Block, Cid, Codec, HashCode, Multihash, NodeId};
pub use unavailable::Unavailable;

#[cfg(test)]
mod tests;
