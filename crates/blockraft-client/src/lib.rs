//! The native client: operations on a blockraft cluster over QUIC, with failover and verified blocks.
//!
//! A [`Client`] knows the members of one cluster and sends its requests to one of them. When the member dies, stops or
//! is cut off, the client continues with another, even with members that only the cluster named and not the
//! configuration. A run of small writes goes [straight to the leader](Client::route_small_writes_to_leader).
//!
//! The client hashes every received block. It remembers the highest position of all answers, so that reads never go
//! back in time. Writes belong to a session: a write without an answer can be repeated, and the cluster carries it out
//! once. The client has no cache and doesn't interpret the content of blocks.
//!
//! ```text
//!   put · get · has · stat · delete · list          status_of · status_all
//!            │                                             │
//!        batches        cut to what one request may hold   │
//!            │                                             │
//!        attempts       which member, when again, until when
//!            │                                             │
//!         slots         one connection per member, and whether it lives
//!            │                                             │
//!            └──────────────▶ blockraft-transport-quic ◀───┘
//! ```
//!
//! # Where it stands
//!
//! Floor 5: the client speaks the protocol of `blockraft-wire` over `blockraft-transport-quic` and knows nothing of a
//! node's internals. The module [`types`] re-exports what callers need of the crates below.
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
//! 1. *No wrong bytes.* A block that doesn't match its hash is traced (`received_wrong_bytes`) and requested from
//!    another member.
//! 2. *No write twice.* Writes belong to a session, opened with the first write. After a lost answer the client repeats
//!    the write, at the same or at another member, and the cluster carries it out once. The result is `Unknown` only if
//!    no member answers in time, or if the session has expired: a cluster keeps 4,096 sessions and drops the least
//!    recently used. [`OnUnknown::Surface`] puts without a session.
//! 3. *Monotonic reads.* Each request carries the highest [`position`](Client::position) of all earlier answers.
//! 4. *Fast failover.* A dead node nearby costs reads and writes of the session less than 300 ms, with a closed port as
//!    well as with a silent connection. A put without a session ends as `Unknown`: in the same time if the port is
//!    closed, otherwise after [`silence_max`](ClientOptions::silence_max).
//! 5. *Bounded time.* Every call, or every batch of a `…_many`, ends within
//!    [`request_time_max`](ClientOptions::request_time_max), unless its blocks are still moving over a slow link.
//!    A put that met full disks or was carried out in part may take up to 40 s more.
//!
//! Any call may be cancelled. A cancelled read has no effect. A cancelled write may still be carried out, until a later
//! write of the same block is done.
//!
//! # Errors
//!
//! One enum per operation, with the same variants: `Unavailable` (not carried out: try again later), `Unknown` (perhaps
//! carried out), `Refused` (a repetition will fail too).
//!
//! # Limits
//!
//! At most [`requests_max`](ClientOptions::requests_max) requests are under way at once; further calls wait. A batch
//! holds at most [`BLOCKS_MAX`](blockraft_wire::client::BLOCKS_MAX) blocks and
//! [`batch_bytes_max`](ClientOptions::batch_bytes_max) bytes, or a single longer block. Between the oldest
//! unanswered write of the session and the newest lie at most 4,096 blocks; further writes wait.
//!
//! The client runs three kinds of tasks: dialling a member, once per connection; sending small writes that share a
//! request; asking for the current members, every two seconds while the client is used, and every 100 ms while a small
//! write waits at the leader. If all known members are replaced while a client is idle, the client finds no member and
//! needs a new address.

pub mod access;
mod attempts;
mod batches;
mod bucket;
mod can_stop;
pub mod client;
#[doc(hidden)]
pub mod condition;
pub mod config;
pub mod cover;
pub mod delete;
mod dial;
mod dump;
mod duplicates;
mod fetches;
mod first_member;
pub mod folder;
mod gathering;
pub mod get;
pub mod import;
mod inspection;
mod key_list;
mod key_set;
mod leader_route;
mod lifetimes;
pub mod list;
pub mod members;
pub mod named_pins;
mod owners;
mod pin_search;
mod pin_set;
pub mod pins;
mod pool;
mod present;
mod progress;
pub mod put;
mod question;
mod read_ahead;
mod read_failure;
pub mod references;
mod roster;
mod scoped_import;
mod session;
mod slot;
pub mod stat;
pub mod status;
mod swarm;
pub mod target;
pub mod types;
pub mod unavailable;
mod write;

pub use access::ClientAccess;
pub use blockraft_wire::client::graph::{CollectPurpose, CollectionMode, PinExtent, PinId, PinProgress, Survey, Sweep};
pub use blockraft_wire::client::swarm::{FetchPhase, FetchStatus, IpnsKey, PrivateKey, SwarmFault};
pub use blockraft_wire::client::{AuditFinding, AuditScope, CatalogAlarm, CatalogAudit};
pub use blockraft_wire::client::{BucketMember, BucketOperation, BucketPhase, BucketStatus, BucketTraffic};
pub use blockraft_wire::client::{
    ChangeMembersOutcome, Consistency, Cursor, Histogram, KeptVersions, ListedBlock, ListedReference, NodeStatus,
    OpenImport, PinOptions, PutOutcome, PutTimes, Reference, ReferenceChange, Setting, StageTimes, UnpinExtents,
    UnpinNames, UnpinOptions,
};
pub use blockraft_wire::client::{ListedOwner, OwnRemoval, OwnerUpdate};
pub use blockraft_wire::client::{NodeHealth, ScrubCursor, ScrubPage, StoreHealth};
pub use blockraft_wire::client::{PinRow, PinRows, PinSearch};
pub use bucket::BucketError;
pub use can_stop::{CanStop, StopVerdict};
pub use client::{Client, ConnectError};
pub use config::{ClientConfig, ClientOptions, Member, Others};
pub use cover::{CoverPage, CoveringPin};
pub use delete::{DeleteError, DeleteOutcome};
pub use fetches::FetchOrder;
pub use folder::{LoadError, SaveError};
pub use get::GetError;
pub use import::Import;
pub use inspection::InspectError;
pub use key_list::{ClusterKey, KeyList, SELF_KEY};
pub use key_set::{KeyChange, KeySet, RecordTimes};
pub use list::{ListError, ListPage};
pub use members::ChangeMembersError;
pub use named_pins::{NamedPin, NamedPins};
pub use pin_set::{PinList, PinSet};
pub use pins::{Collected, GraphError, PinOutcome, Pins};
pub use put::{OnUnknown, PutError};
pub use references::ReferencePage;
pub use scoped_import::ScopedImport;
pub use stat::StatError;
pub use status::StatusError;
pub use swarm::{ResolvedName, SwarmError};
pub use target::Target;
pub use types::{Block, Cid, Codec, HashCode, Multihash, NodeId};
pub use unavailable::Unavailable;

#[cfg(test)]
mod tests;
