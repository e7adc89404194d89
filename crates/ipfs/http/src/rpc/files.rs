//! MFS (Mutable File System): the commands below `files`, and `add --to-files`.
//!
//! - Neither garbage collection nor `block/rm` deletes content in MFS. `pin/ls` doesn't list this protection.
//! - Each change is atomic, and a rejected command changes nothing. `rm` with several paths and `add --to-files` with
//!   several roots make one change per path or root. `--flush=false` has no effect.
//! - Concurrent writes to different offsets of a file all take effect, even through different nodes. A write of more
//!   than 1 MiB without `--truncate` restarts if another write changes the file, and fails after eight conflicts.
//! - A change rewrites only the directories between the file and the root, and a write stores only the leaves in its
//!   range. Both count against the token's quota.
//! - Small concurrent changes through one node share a commit, unless their token has a quota. Writing more than 256
//!   KiB, or copying a lot of unpinned content, takes additional log entries.
//! - If a large file is replaced and garbage collected during `files/read`, the response is aborted.

pub(crate) mod arguments;
pub(crate) mod change;
pub(crate) mod destination;
pub(crate) mod editor;
pub(crate) mod read;
