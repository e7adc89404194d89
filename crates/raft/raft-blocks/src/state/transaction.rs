//! The application's view of its state and its blocks.
//!
//! A failed read of the table looks like an absent key. The member then stops, and discards whatever was computed from it.

use core::fmt;
use core::ops::Deref;
use std::io;

use blockraft_blocks::CidStore;
use blockraft_raft::LogIndex;
use bytes::Bytes;
use cid::Cid;

use crate::backend::BlockEffect;
use crate::cid_blocks::{CidBlocks, key};
use crate::cid_command::CidCommand;
use crate::holds::Holder;
use crate::owner::scans::PairSource;
use crate::owner::{BlockCommand, ListChange};
use crate::rows::map::RowRange;
use crate::rows::records::{KeyValuePage, scan};

/// The keys and values of a [`StateLogic`](crate::StateLogic), ordered by the bytes of the keys.
///
/// With a list on disk, a read may wait for that disk. Make long scans in `RaftNode::read_blocking`.
///
/// A scan reads in pages, whose sizes differ between members. So a command must end a scan before it changes anything, and the
/// compiler enforces that: a `State` can be borrowed from a [`Transaction`], but not copied.
///
/// ```compile_fail,E0507
/// fn clear(transaction: &mut blockraft_raft_blocks::Transaction<'_>) {
///     let state = **transaction;
///     state.scan("").for_each(|(key, _)| transaction.remove(key));
/// }
/// ```
pub struct State<'a>(&'a dyn ErasedBlocks);

impl<'a> State<'a> {
    pub(super) fn new<S: CidStore>(blocks: &'a CidBlocks<S>) -> Self {
        Self(blocks)
    }

    /// The value of a key.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<Vec<u8>> {
        self.0.entry(key.as_ref()).ok()?
    }

    /// The keys that begin with `prefix`, with their values, in ascending order. It reads only about as many as you take.
    pub fn scan(&self, prefix: impl AsRef<[u8]>) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        let prefix = prefix.as_ref().to_vec();
        self.scan_from(prefix.clone()).take_while(move |(key, _)| key.starts_with(&prefix))
    }

    /// As [`scan`](Self::scan), for all keys from `first` on.
    pub fn scan_from(&self, first: impl AsRef<[u8]>) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        scan(first.as_ref().to_vec(), |first, limit| self.0.entries(first, limit)).map_while(Result::ok)
    }

    /// Whether a block is replicated, whoever holds it. That is the same on all members, whether or not their stores have it yet.
    #[must_use]
    pub fn has_block(&self, cid: &Cid) -> bool {
        self.0.has_block(cid)
    }
}

/// The changes of one command. They take effect together, and its own reads see them at once. Those reads are the methods of
/// [`State`].
pub struct Transaction<'a> {
    state: State<'a>,
    index: LogIndex,
    failure: Option<io::Error>,
}

impl<'a> Transaction<'a> {
    pub(super) fn new<S: CidStore>(blocks: &'a CidBlocks<S>, index: LogIndex) -> Self {
        Self { state: State::new(blocks), index, failure: None }
    }

    pub(super) fn over(state: &'a dyn ErasedBlocks, index: LogIndex) -> Self {
        Self { state: State(state), index, failure: None }
    }

    /// The index of the command's log entry. It never decreases, but commands that were sent together share one.
    #[must_use]
    pub const fn index(&self) -> LogIndex {
        self.index
    }

    /// Sets the value of a key. Members that catch up receive all values, so keep large ones in blocks.
    pub fn insert(&mut self, key: impl AsRef<[u8]>, value: impl Into<Vec<u8>>) {
        self.record(self.state.0.set_entry(key.as_ref(), Some(value.into())));
    }

    /// Removes a key, if it is present.
    pub fn remove(&mut self, key: impl AsRef<[u8]>) {
        self.record(self.state.0.set_entry(key.as_ref(), None));
    }

    /// Stores a block on every member, and [holds](crate::BlockNode#holds) it until
    /// [`delete_block`](Self::delete_block). Returns true if your logic didn't hold it already.
    pub fn put_block(&mut self, AttachedBlock { cid, bytes }: AttachedBlock) -> bool {
        self.record(self.state.0.change_block(&cid, BlockEffect::Put((cid, bytes))))
    }

    /// As [`put_block`](Self::put_block), for a block that is replicated already, such as one that was put or adopted through
    /// [`BlockNode`](crate::BlockNode). Returns whether it is replicated; otherwise nothing changes.
    pub fn hold_block(&mut self, cid: &Cid) -> bool {
        self.record(self.state.0.hold_block(cid))
    }

    /// Releases your logic's hold on a block, and returns whether it had one. The block is deleted on every member, unless
    /// [`BlockNode`](crate::BlockNode) holds it too.
    ///
    /// If the group [ignores codecs](crate::BlockNode::ignore_codecs), that releases all CIDs with its multihash, so count
    /// references by multihash there.
    pub fn delete_block(&mut self, cid: &Cid) -> bool {
        self.record(self.state.0.change_block(cid, BlockEffect::Delete))
    }

    fn record<T: Default>(&mut self, result: io::Result<T>) -> T {
        result.map_err(|error| self.failure.get_or_insert(error)).unwrap_or_default()
    }

    pub(super) fn finish(self) -> io::Result<()> {
        self.failure.map_or(Ok(()), Err)
    }
}

impl<'a> Deref for Transaction<'a> {
    type Target = State<'a>;

    fn deref(&self) -> &State<'a> {
        &self.state
    }
}

/// A verified block that came with a command.
///
/// Only such a block can be put: a member must be able to find its bytes in the log without applying the command.
pub struct AttachedBlock {
    cid: Cid,
    bytes: Bytes,
}

impl AttachedBlock {
    pub(super) fn of<S: CidStore>(put: &CidCommand<S>) -> Option<Self> {
        Some(Self { cid: put.cid, bytes: put.bytes()?.clone() })
    }

    /// The block's CID.
    #[must_use]
    pub const fn cid(&self) -> &Cid {
        &self.cid
    }

    /// The block's bytes.
    #[must_use]
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }
}

/// Access to an application's blocks, with the type of its store erased.
pub(super) trait ErasedBlocks: Sync {
    fn entry(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>>;
    fn entries(&self, first: &[u8], limit: usize) -> io::Result<KeyValuePage>;
    fn set_entry(&self, key: &[u8], value: Option<Vec<u8>>) -> io::Result<()>;
    fn has_block(&self, cid: &Cid) -> bool;
    fn hold_block(&self, cid: &Cid) -> io::Result<bool>;
    fn change_block(&self, cid: &Cid, effect: BlockEffect<(Cid, Bytes)>) -> io::Result<bool>;
}

impl<S: CidStore> ErasedBlocks for CidBlocks<S> {
    fn entry(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.0.view().entry(key)
    }

    fn entries(&self, first: &[u8], limit: usize) -> io::Result<KeyValuePage> {
        self.0.owner.pairs(PairSource::Current(RowRange::Entries), first, limit)
    }

    fn set_entry(&self, key: &[u8], value: Option<Vec<u8>>) -> io::Result<()> {
        self.0.owner.change_list(ListChange::SetEntry(key, value))
    }

    fn has_block(&self, cid: &Cid) -> bool {
        self.has(cid)
    }

    fn hold_block(&self, cid: &Cid) -> io::Result<bool> {
        let is_listed = self.0.owner.apply(&key(cid), BlockCommand::HoldForLogic)?;
        Ok(is_listed || self.is_inline(cid))
    }

    fn change_block(&self, cid: &Cid, effect: BlockEffect<(Cid, Bytes)>) -> io::Result<bool> {
        self.0.owner.apply(&key(cid), BlockCommand::Change(Holder::Logic, effect))
    }
}

impl fmt::Debug for State<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("State").finish_non_exhaustive()
    }
}

impl fmt::Debug for Transaction<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transaction").field("index", &self.index).finish_non_exhaustive()
    }
}

impl fmt::Debug for AttachedBlock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AttachedBlock({}, {} bytes)", self.cid, self.bytes.len())
    }
}
