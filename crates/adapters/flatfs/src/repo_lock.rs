//! Prevents Kubo from opening the repository that contains the store.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub(crate) use unix::RepoLock;
#[cfg(windows)]
pub(crate) use windows::RepoLock;
