//! The interface to the disk: one directory of files, with only the operations that segments need.
//!
//! All calls block. [`DirectoryDisk`] is a real directory; [`MemoryDisk`] loses power on demand, so that tests and
//! simulators put the production code through power cuts.

mod directory;
mod memory;
mod streaming;
mod traits;

pub(crate) use blockraft_platform::are_too_many_open;
pub use directory::DirectoryDisk;
pub use memory::{DiskCounters, MemoryDisk, SyncBehavior};
pub(crate) use traits::is_full;
pub use traits::{Disk, DiskFile};
