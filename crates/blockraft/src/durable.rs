//! Creates and opens a block store member that keeps everything in one directory.
//!
//! ```text
//! member              the id, the addresses, and the kinds of store and table
//! member-unfinished   takes the place of `member` until the first start has succeeded
//! store               the blocks
//! table               the block list and the application's state
//! identity, log, …    the files of `Builder::on_disk`
//! ```
//!
//! The directory is also the member's Raft directory. So the lock of that covers all of it, and `backup` and
//! `Host::delete` recognise it.

pub(crate) mod app;
pub(crate) mod default_store;
mod directory;
mod location;
pub(crate) mod member;
mod record;
mod storage;
#[cfg(test)]
mod tests;
