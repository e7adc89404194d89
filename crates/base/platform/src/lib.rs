//! The file-system calls that differ between Linux, macOS and Windows, durable file replacement, and damage markers.
//!
//! This crate is internal to blockraft, and any release may change it.
//!
//! # Example
//!
//! ```
//! # let directory = tempfile::tempdir()?;
//! let path = directory.path().join("state");
//! blockraft_platform::durable_file::replace(&path, b"ready")?;
//! assert_eq!(std::fs::read(&path)?, b"ready");
//! # Ok::<(), std::io::Error>(())
//! ```
//!
//! # Rules for callers
//!
//! - Sync a file through a handle with write access. Windows refuses to sync a read-only handle.
//! - Open a lock file with [`open_lock_file`]. Windows can't lock a directory, or a file that is open only for appending.
//!   Its locks are mandatory: only the locking handle and its clones can read or write the file.
//! - A rename may replace an open file, and an open file may be removed. On Windows, that needs NTFS, version 1809 or
//!   Server 2019, and that nobody has opened the file without `FILE_SHARE_DELETE`, which the standard library always sets.
//! - On macOS, `sync_all` and `sync_data` empty the drive's whole cache (`F_FULLFSYNC`). To sync many files, call `fsync`
//!   on each, and `sync_all` once.

mod data_path;
mod database_health;
mod directory;
pub mod durable_file;
#[cfg(windows)]
mod errno;
#[cfg(windows)]
mod file_ext;
mod lock_file;
mod open_files;
mod space;

#[cfg(unix)]
pub use std::os::unix::fs::FileExt;

pub use data_path::DataPathGuard;
pub use database_health::{DEVICE_ERRORS, DatabaseHealth, FailureKind, is_device_error};
pub use directory::{open_lock_file, sync_directory, sync_parent, sync_with_ancestors};
#[cfg(windows)]
pub use errno::Errno;
#[cfg(windows)]
pub use file_ext::FileExt;
pub use lock_file::LockFile;
pub use open_files::are_too_many_open;
#[cfg(unix)]
pub use rustix::io::Errno;
pub use space::{VolumeSpace, allocate, allocated_bytes, is_allocated};
