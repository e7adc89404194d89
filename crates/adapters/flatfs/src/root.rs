//! The store's locked directory, and the system calls on paths within it.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub(crate) use unix::{RootDirectory, sync_path};
#[cfg(windows)]
pub(crate) use windows::{RootDirectory, sync_path};
