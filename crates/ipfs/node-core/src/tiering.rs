//! Tiered storage in a bucket: packing, eviction, cold reads, checkpoints and pack removal.
//!
//! The catalog records which blocks exist and where; this crate moves the data. See `docs/design/bucket.md` for the
//! design.
//!
//! # Dependencies
//!
//! Layer 3. The code is async but runtime-independent: a [`TieringHost`] provides time, randomness and I/O. `blockraft-node`
//! is the host in production, and the simulator runs the same code in virtual time.
//!
//! ```text
//!   Chores::lead    on the leader:    queue  checkpoint (point)  expiry  tidy (repack, removal)  sweep (rescue)  purge  scrub
//!   Chores::serve   on every member:  guard  report  eviction  returning  refill  fetch_back
//!   read            a block that has no local copy
//!   Uploader        one pack: reserve, upload, read back, locate, seal
//! ```
//!
//! # Caller requirements
//!
//! 1. Poll [`TieringTasks::serve`] while the member is running, and [`TieringTasks::lead`] while it is the leader. Both can be
//!    dropped at any time, and it is safe if a former leader keeps polling.
//! 2. Add the size of each locally stored block to the [`TieringState`].

mod backlog;
mod checkpoint;
mod tasks;
mod copy_check;
mod draft;
mod error;
mod eviction;
mod expiry;
mod fetch_back;
mod prefix;
mod fork;
mod gather;
mod tiering_state;
mod guard;
mod access_times;
mod host;
mod inherit;
mod promotion_queue;
mod orphans;
mod ownership;
mod parents;
mod point;
mod policy;
mod purge;
mod queue;
mod read;
mod refill;
mod replacement;
mod report;
mod promotion;
mod scrub;
mod sweep;
mod takeover;
mod pack_compaction;
mod upload;
mod retention_clock;
mod tiering_context;

pub use backlog::is_draining;
pub use tasks::TieringTasks;
pub use error::ColdError;
pub use prefix::{BucketPrefix, checkpoint_id, pack_key};
pub use tiering_state::TieringState;
pub use host::{CheckpointPart, TieringHost, TieringMember, TieringCatalog, checkpoint_parts, increment_parts};
pub use inherit::inherit;
pub use policy::ColdPolicy;
pub use read::{ReadAttempt, PackSource, read};
pub use takeover::TakeoverWait;
pub use upload::PackUploader;
