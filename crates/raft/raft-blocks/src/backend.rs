//! The interface that replication needs from a store, whether its key is a multihash or a CID.

use core::error::Error;
use core::fmt::Display;
use std::collections::BTreeMap;
use std::io;

use blockraft_blocks::store::{LIST_LIMIT_MAX, WriteError};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::key::Key;

/// The effect of a command on a block.
pub(crate) enum BlockEffect<Block> {
    Put(Block),
    Delete,
    /// Adds a block to the list without its bytes: members find it in their own stores, or fetch it. Has no effect if
    /// the block is among the [recent deletes](crate::recent_deletes) from sequence number `mark` on.
    Adopt {
        mark: Option<u64>,
    },
    /// As `Adopt`, for a file whose codec is unknown. Every CID with its multihash then finds it.
    AdoptMultihash {
        mark: u64,
    },
    /// Makes the group treat all CIDs with the same multihash as one block.
    IgnoreCodecs,
}

/// The fetched blocks that the store had already, and then failed to read, by their index in the batch. Their copies
/// may be intact or not, so they are neither deleted nor counted as repaired.
pub(crate) type UnreadableBlocks = BTreeMap<usize, io::Error>;

/// A user's store, with the types and formats of its API.
pub(crate) trait BlockStoreBackend: Send + Sync + 'static {
    type Id: Display + Send + Sync;
    type Block: Clone + Send + Sync + 'static;
    type Command: Clone + Serialize + DeserializeOwned + Send + 'static;

    /// The format number of a full snapshot. The numbers of the other snapshot formats are offsets from it.
    const SNAPSHOT_FORMAT: u8;

    fn parse(key: &Key) -> io::Result<Self::Id>;
    fn verify(id: Self::Id, bytes: Bytes) -> Option<Self::Block>;
    /// As [`verify`](Self::verify) for many blocks, but much faster than verifying them one by one.
    fn verify_many(blocks: Vec<(Self::Id, Bytes)>) -> Vec<Option<Self::Block>>;
    /// Verifies the hashes of the blocks in `commands`, except those already verified when the command was constructed
    /// or decoded.
    fn verify_all(commands: &[Self::Command]) -> io::Result<()>;
    /// Extracts the id and bytes of the block from an encoded put command, without verifying them. Returns `None` for
    /// any other command.
    fn parse_put(command: &[u8]) -> Option<(Self::Id, &[u8])>;
    /// Copies the block into its own allocation. Returns `None` if the bytes are found to have changed since they were
    /// verified.
    fn copy(block: Self::Block) -> Option<Self::Block>;
    /// Returns the same block identified by `key`, which must have the same multihash.
    fn with_key(block: Self::Block, key: &Key) -> io::Result<Self::Block>;
    fn bytes(block: &Self::Block) -> &Bytes;
    /// The command that puts `block`, which must have been read with [`get`](Self::get).
    fn put_command(block: Self::Block) -> Self::Command;
    fn delete_command(id: Self::Id) -> Self::Command;
    fn split(command: Self::Command) -> (Key, BlockEffect<Self::Block>);
    fn adds_blocks(command: &Self::Command) -> bool;
    /// Whether every member can decode the command.
    fn is_decodable(command: &Self::Command) -> bool;

    /// Fails if the store would reject the block of `command`.
    fn check(&self, _command: &Self::Command) -> io::Result<()> {
        Ok(())
    }
    /// Reads a block from the store and verifies it. Returns `None` if the store has no intact copy.
    fn get(&self, id: Self::Id) -> impl Future<Output = io::Result<Option<Self::Block>>> + Send;
    fn has_many(&self, ids: &[Self::Id]) -> impl Future<Output = io::Result<Vec<bool>>>;
    /// Stores verified blocks that remain in the Raft log or a snapshot until the store is flushed. That makes it safe
    /// to replace an existing copy that is damaged or unreadable.
    fn put_logged(&self, blocks: &[Self::Block]) -> impl Future<Output = io::Result<()>>;
    /// Stores verified blocks that were fetched from a peer. An existing copy in the store may be this member's only
    /// one, so it is deleted only if its bytes are known to be wrong, and isn't written again if it is intact.
    fn put_fetched(&self, blocks: &[Self::Block]) -> impl Future<Output = io::Result<UnreadableBlocks>>;
    fn delete_many(&self, ids: &[Self::Id]) -> impl Future<Output = io::Result<()>>;
    fn flush(&self) -> impl Future<Output = io::Result<()>>;
    /// Whether the store has any block; `None` if it can't tell.
    fn has_any(&self) -> impl Future<Output = Option<bool>>;
    /// Reads the store's ownership label, which identifies the group and member that use it. `None` if it has none, or
    /// doesn't support labels.
    fn owner(&self) -> impl Future<Output = io::Result<Option<String>>>;
    fn set_owner(&self, label: &str) -> impl Future<Output = io::Result<()>>;
}

/// Converts a store's error into an I/O error, whose kind is [`io::ErrorKind::StorageFull`] if one of the causes is a
/// lack of space.
pub(crate) fn store_failed(error: &(dyn Error + 'static)) -> io::Error {
    let kind = if is_full(error) { io::ErrorKind::StorageFull } else { io::ErrorKind::Other };
    io::Error::new(kind, with_causes("the block store failed", error))
}

fn is_full(error: &(dyn Error + 'static)) -> bool {
    let is_full_disk = |error: &io::Error| {
        matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            || error.get_ref().is_some_and(|inner| is_full(inner))
    };
    error.downcast_ref().is_some_and(is_full_disk)
        || matches!(error.downcast_ref(), Some(WriteError::Full { .. }))
        || error.source().is_some_and(is_full)
}

pub(crate) fn with_causes(what: &str, error: &dyn Error) -> String {
    let causes = core::iter::successors(error.source(), |cause| (*cause).source());
    causes.fold(format!("{what}: {error}"), |all, cause| format!("{all}: {cause}"))
}

/// Whether `error` means that the store is out of space.
pub(crate) fn is_refusal(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::StorageFull
}

pub(crate) fn damaged<B: BlockStoreBackend>(key: &Key) -> io::Error {
    let advice = "start any member that is down; only if no member has it, put it again or delete it";
    let text = B::parse(key).map(|id| format!("block {id} is damaged or missing here: {advice}"));
    text.map_or_else(|error| error, |text| io::Error::new(io::ErrorKind::InvalidData, text))
}

pub(crate) fn block_of<B: BlockStoreBackend>(key: &Key, bytes: Bytes) -> io::Result<B::Block> {
    B::verify(B::parse(key)?, bytes).ok_or_else(|| damaged::<B>(key))
}

pub(crate) fn parse_all<B: BlockStoreBackend>(keys: &[Key]) -> io::Result<Vec<B::Id>> {
    keys.iter().map(B::parse).collect()
}

/// The maximum number of keys that are read from the block list, or passed to the store, at once.
pub(crate) const PAGE_KEYS: usize = LIST_LIMIT_MAX;
