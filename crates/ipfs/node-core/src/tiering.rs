//! Tiered storage in a bucket: packing, eviction, cold reads, checkpoints and pack removal.
//!
//! The catalog records which blocks exist and where; this module moves the data. `docs/design/bucket.md` follows a
//! block through its life cycle.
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
//! # Life cycle of a pack
//!
//! The leader verifies queued blocks, builds a pack, and commits `Reserve`. It uploads the pack and its index, reads
//! the pack back, and commits `Locate` and `Seal`. A new leader seals any packs that its predecessor abandoned. Each
//! member then evicts its own copies, and skips any that were used while it checked the catalog.
//!
//! Once most of a pack is garbage, the leader repacks the rest. It then commits `Condemn`, waits for the deletion
//! delay, deletes the object, and commits `Forget`.
//!
//! # Rules
//!
//! Mutation tests cite these rules by number, as in `bucket rule 1`.
//!
//! 1. **Every block has a local payload or a verified location in a pack.** Damage never removes a location. It only
//!    flags the pack, which stops eviction until the blocks are repacked. If a missing pack reappears, nothing is lost.
//! 2. **Object keys are never reused, and only an open pack accepts blocks.** A delayed DELETE can't remove a new pack,
//!    and a delayed `Locate` can't point to a deleted one.
//! 3. **A DELETE requires committed, irreversible state**, so a deposed leader can do no harm. The sweep for orphaned
//!    objects deletes only ids that have no record and are below the applied position of its catalog view.
//! 4. **`Locate` never creates a block record, and a delete removes the location.** A block that is put again is queued
//!    for packing again.
//! 5. **A local copy is kept until the log entry that needs it is compacted.** A leader therefore has the payload of
//!    every entry that it can send.
//! 6. **A put of an already packed block still carries the payload**, because other members may have evicted it. Rule 5
//!    applies to the new entry.
//! 7. **A missing object never means that the block is absent.** It may have been repacked, so the reader gets a read
//!    index and looks again.
//! 8. **A snapshot transfer fetches every unpacked payload.** Eviction checks both the current catalog and the one
//!    being received.
//! 9. **A checkpoint has a manifest only if it is complete.** It retains every pack that it needs, and is dropped only
//!    once a newer manifest exists. Only lost blocks are omitted, and the manifest counts them.
//! 10. **A bucket outage causes backpressure, never data loss.** Age alone never causes eviction, and bucket commands
//!     work on a full disk.
//! 11. **Only one cluster history writes to or deletes from a prefix.** A restore either copies to a new prefix or
//!     fences off the original cluster (`takeover.rs`).
//! 12. **A forced recovery starts a new epoch.** Eviction waits until the catalog has been compared with the bucket.
//!     Until objects from earlier epochs are adopted, they are neither deleted nor relied on for eviction.
//! 13. **A delete hides data, and only a purge guarantees erasure.** The catalog records since when each pack has
//!     contained deleted data. A purge rejects uploads that are based on an earlier state.
//! 14. **A cluster whose bucket holds a newer history deletes nothing there, and refuses writes.**
//!
//! A *move* switches a running cluster to a copy of its prefix. Packs and checkpoints are frozen meanwhile, so copying
//! a second time completes the copy. The move changes the attachment id, so the catalog rejects uploads that went to
//! the old prefix.
//!
//! # Design decisions
//!
//! - **The block store doubles as the disk cache.** A second store would need its own size limit, checks and deletes.
//!   Access statistics are kept in memory, so local reads cause no writes. The cost is that eviction leaves holes in
//!   segments, which must be compacted.
//! - **A block is cached on its first read.** Waiting for a second read would download every popular block twice.
//! - **Readers declare which blocks they need next** (`BlockAccess::read_ahead`). Guessing from offsets can't tell one
//!   large file from many small ones.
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
