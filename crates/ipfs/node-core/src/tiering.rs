//! Tiered storage in a bucket: packing, eviction, cold reads, checkpoints and pack removal.
//!
//! The catalog records which blocks exist and where; this module moves the data. See `docs/design/bucket.md` for the
//! design.
//!
//! # Structure
//!
//! The code is async but runtime-independent: a [`TieringHost`] provides time, randomness and I/O. `blockraft-node` is
//! the host in production, and the simulator runs the same code in virtual time.
//!
//! ```text
//!   TieringTasks::lead   on the leader:    queue  checkpoint (point)  expiry  pack_compaction  sweep  purge  scrub
//!   TieringTasks::serve  on every member:  guard  report  eviction  promotion  refill  fetch_back
//!   read                 a block that has no local copy
//!   PackUploader         one pack: reserve, upload, read back, locate, seal
//! ```
//!
//! # Caller requirements
//!
//! 1. Poll [`TieringTasks::serve`] while the member is running, and [`TieringTasks::lead`] while it is the leader. Both can be
//!    dropped at any time, and it is safe if a former leader keeps polling.
//! 2. Add the size of each locally stored block to the [`TieringState`].

mod access_times;
mod backlog;
mod checkpoint;
mod copy_check;
mod draft;
mod error;
mod eviction;
mod expiry;
mod fetch_back;
mod fork;
mod gather;
mod guard;
mod host;
mod inherit;
mod orphans;
mod ownership;
mod pack_compaction;
mod parents;
mod point;
mod policy;
mod prefix;
mod promotion;
mod promotion_queue;
mod purge;
mod queue;
mod read;
mod refill;
mod replacement;
mod report;
mod retention_clock;
mod scrub;
mod sweep;
mod takeover;
mod tasks;
mod tiering_context;
mod tiering_state;
mod upload;

pub use backlog::is_draining;
pub use error::TieringError;
pub use host::{CheckpointPart, TieringCatalog, TieringHost, TieringMember, checkpoint_parts, increment_parts};
pub use inherit::inherit;
pub use policy::TieringPolicy;
pub use prefix::{BucketPrefix, checkpoint_id, pack_key};
pub use read::{PackReadCachePolicy, PackSource, read};
pub use takeover::BucketTakeoverWait;
pub use tasks::TieringTasks;
pub use tiering_state::TieringState;
pub use upload::PackUploader;
