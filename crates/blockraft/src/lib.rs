//! Replicates your block store or your state machine with Raft.
//!
//! A [`RaftNode`] is one member of a group. It bootstraps the group, handles membership changes and snapshots, and
//! accepts writes and linearizable reads on any member. An acknowledged write survives the loss of any minority.
//!
//! | to | use | guide in the repository's `docs/rust` |
//! |---|---|---|
//! | replicate a block store | [`DurableMember`] and [`blocks`] | `block-store.md` |
//! | store named objects of any size | [`blobs`] | `blobs.md` |
//! | replicate a state machine | [`App`] | `state-machine.md` |
//! | keep the Raft log on disk | [`log`] | `raft-groups.md` |
//! | connect the members | [`quic`], your own [`transport`], or [`Network`] within one process | `transports.md` |
//! | run many groups on one port | [`groups`] | `many-groups.md` |
//! | export metrics | [`metrics`] | `metrics.md` |
//!
//! # Example
//!
//! One of three durable members stores a block:
//!
//! ```no_run
//! use blockraft::blocks::{BlockNode, StoreResult};
//! use blockraft::quic::Quic;
//! use blockraft::{DurableMember, NodeId};
//!
//! async fn run(new_id: Option<NodeId>, secret: &[u8]) -> StoreResult<()> {
//!     let member = DurableMember::new("data", Quic::from_secret(secret)?);
//!     let node = match new_id {
//!         Some(id) => member.create(id, "1=10.0.0.1:7000,2=10.0.0.2:7000,3=10.0.0.3:7000").await?,
//!         None => member.open().await?,
//!     };
//!     let cid = node.put("hello world").await?;
//!     assert!(node.get(&cid).await?.is_some());
//!     Ok(())
//! }
//! ```
//!
//! # Features
//!
//! | feature | adds | the build needs |
//! |---|---|---|
//! | `blocks` (default) | [`DurableMember`], [`blocks`] and [`blobs`] | a C compiler |
//! | `ring` (default) | [`quic`], with ring as the provider of rustls | a C compiler |
//! | `aws-lc-rs` | [`quic`], with aws-lc-rs as the provider of rustls | a C compiler |
//! | `rocksdb` | `log::RocksLog`; enables `blocks` | a C++ compiler and libclang |
//!
//! If your program uses rustls itself, enable only the provider that it uses. With two providers, rustls panics in a
//! plain `ClientConfig::builder()`.
//!
//! # Related crates
//!
//! Apart from [`DurableMember`], this crate re-exports others, which you can also take one by one: see
//! `docs/rust/crates.md`. Add `blockraft-testkit` as a dev-dependency to simulate faults. The IPFS node is
//! `blockraft-server`, and its program is `blockraft-cli`.

#[cfg(feature = "blocks")]
mod durable;

pub use blockraft_raft::*;

#[cfg(feature = "blocks")]
pub use durable::member::DurableMember;

/// Named blobs of any size on a replicated block store: streams, ranges and conditional writes.
#[cfg(feature = "blocks")]
pub mod blobs {
    pub use blockraft_blobs::*;
}

/// Replicates a block store, optionally together with your own state.
///
/// Start a member with [`DurableMember`], or give [`CidBlocks`](blocks::CidBlocks) your own
/// [`CidStore`](blocks::CidStore). [`BlockNode`](blocks::BlockNode) then adds `put`, `get` and the other block calls to
/// every member. Implement [`StateLogic`](blocks::StateLogic) for names that change together with the blocks.
#[cfg(feature = "blocks")]
pub mod blocks {
    pub use blockraft_flatfs::Flatfs;
    pub use blockraft_raft_blocks::*;
    pub use blockraft_table_lsm::{LsmOptions, LsmTable};
    pub use blockraft_table_redb::RedbTable;

    pub use crate::durable::app::{MemberLogic, NoLogic, PendingApp};
    pub use crate::durable::default_store::DefaultStore;

    /// A block store on append-only segment files, which [`DurableMember`](crate::DurableMember) uses by default.
    pub mod segment {
        pub use blockraft_blocks_segment::{OpenError, Options, SegmentStore};
    }
}

/// Runs many Raft groups in one process, over one port. Start with [`Host`](groups::Host).
pub mod groups {
    pub use blockraft_groups::*;
}

/// Durable Raft logs for [`Builder::on_disk`]. Use [`FileLog`](log::FileLog) unless you need another.
///
/// `RocksLog` needs the feature `rocksdb`. To write your own log, use the crate `blockraft-log`.
pub mod log {
    pub use blockraft_log_file::FileLog;
    pub use blockraft_log_redb::RedbLog;
    #[cfg(feature = "rocksdb")]
    pub use blockraft_log_rocksdb::RocksLog;
}

/// Reports a member's metrics through the `metrics` crate, for example to Prometheus.
pub mod metrics {
    pub use blockraft_raft_metrics::*;
}

/// The QUIC transport for [`Builder::transport`], with mutual TLS from a shared secret.
///
/// To give each member its own credentials, use the crate `blockraft-transport-quic`.
#[cfg(any(feature = "ring", feature = "aws-lc-rs"))]
pub mod quic {
    pub use blockraft_transport_quic::{Quic, SecretTooShortError};
}

/// The [`Transport`](transport::Transport) trait for your own network, with building blocks and a conformance suite.
pub mod transport {
    pub use blockraft_transport::*;
}
