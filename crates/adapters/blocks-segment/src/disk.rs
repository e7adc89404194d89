//! The interface to the disk: one directory of files, with only the operations that segments need.
//!
//! All calls block. [`DirectoryDisk`] is a real directory; [`MemoryDisk`] loses power on demand, so that tests and
//! simulators put the production code through power cuts.

mod directory;
mod memory;
mod streaming;
mod traits;

pub use directory::DirectoryDisk;
pub use memory::{DiskCounters, MemoryDisk, SyncBehavior};
pub use traits::{Disk, DiskFile};
pub(crate) use traits::{are_too_many_open, is_full};
