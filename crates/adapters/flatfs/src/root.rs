//! The store's locked directory, and the system calls on paths within it.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub(crate) use unix::{Root, sync_path};
#[cfg(windows)]
pub(crate) use windows::{Root, sync_path};
