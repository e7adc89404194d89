//! What a blockraft member does with a bucket: packing, eviction, cold reads, checkpoints and the removal of packs.
//!
//! The catalog decides what exists and where; this crate moves the bytes. `docs/design/bucket.md` has the rules.
//!
//! # Where it stands
//!
//! Floor 3. The code is asynchronous but needs no runtime: all time, chance and I/O come from a [`Host`].
//! `blockraft-node` is the host of a real member, and the simulator runs the same code in virtual time.
//!
//! ```text
//!   Chores::lead    on the leader:    queue  checkpoint (point)  expiry  tidy (repack, removal)  sweep (rescue)  purge  scrub
//!   Chores::serve   on every member:  report  eviction  returning  refill  fetch_back
//!   read            a block that has no local copy
//!   Uploader        one pack: reserve, upload, read back, locate, seal
//! ```
//!
//! # The owner's duties
//!
//! 1. Poll [`Chores::serve`] while the member runs, and [`Chores::lead`] while it leads. Either may be dropped at any
//!    moment. A deposed leader that goes on does no harm.
//! 2. Count the bytes of each stored copy in the [`Gauge`].

mod backlog;
mod checkpoint;
mod chores;
mod copy_check;
mod draft;
mod error;
mod eviction;
mod expiry;
mod fetch_back;
mod folder;
mod gather;
mod gauge;
mod heat;
mod host;
mod inherit;
mod offers;
mod parents;
mod point;
mod policy;
mod purge;
mod queue;
mod read;
mod refill;
mod report;
mod returning;
mod scrub;
mod sweep;
mod takeover;
mod tidy;
mod upload;
mod wary_clock;
mod work;

pub use backlog::is_draining;
pub use chores::Chores;
pub use error::ColdError;
pub use folder::{Folder, checkpoint_id, pack_key};
pub use gauge::Gauge;
pub use host::{CheckpointPart, Host, Member, Rows, checkpoint_parts, increment_parts};
pub use inherit::inherit;
pub use policy::ColdPolicy;
pub use read::{Attempt, PackSource, read};
pub use takeover::Hearing;
pub use upload::Uploader;
