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
    /// Lists a block that members find in their stores, or fetch. It is void if the block was deleted since the `mark` of the
    /// [recent deletes](crate::recent_deletes).
    Adopt {
        mark: Option<u64>,
    },
    /// As `Adopt`, for a file whose codec is unknown. Every CID with its multihash then finds it.
    AdoptMultihash {
        mark: u64,
    },
    /// Makes all CIDs with the same multihash name one block.
    IgnoreCodecs,
}

/// The fetched blocks that the store had already, and then failed to read, by their index in the batch. Their copies
/// may be intact or not, so they are neither deleted nor counted.
pub(crate) type UnreadableBlocks = BTreeMap<usize, io::Error>;

/// A user's store, with the types and formats of its API.
pub(crate) trait BlockStoreBackend: Send + Sync + 'static {
    type Id: Display + Send + Sync;
    type Block: Clone + Send + Sync + 'static;
    type Command: Clone + Serialize + DeserializeOwned + Send + 'static;

    /// The first byte of a full snapshot. The other formats are counted from it.
    const SNAPSHOT_FORMAT: u8;

    fn parse(key: &Key) -> io::Result<Self::Id>;
    fn verify(id: Self::Id, bytes: Bytes) -> Option<Self::Block>;
    /// As [`verify`](Self::verify) for many blocks, but much faster than verifying them one by one.
    fn verify_many(blocks: Vec<(Self::Id, Bytes)>) -> Vec<Option<Self::Block>>;
    /// Verifies the blocks of commands, unless making or decoding them did.
    fn verify_all(commands: &[Self::Command]) -> io::Result<()>;
    /// The block of an encoded put, unverified. `None` for any other command.
    fn parse_put(command: &[u8]) -> Option<(Self::Id, &[u8])>;
    /// Copies the block into its own allocation. `None` if its bytes have changed.
    fn copy(block: Self::Block) -> Option<Self::Block>;
    /// The block under another key with the same multihash.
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
    /// Verifies the block. `None` without an intact copy.
    fn get(&self, id: Self::Id) -> impl Future<Output = io::Result<Option<Self::Block>>> + Send;
    fn has_many(&self, ids: &[Self::Id]) -> impl Future<Output = io::Result<Vec<bool>>>;
    /// Stores verified blocks that the log or a snapshot keeps until they are flushed, so any doubtful copy may be replaced.
    fn put_logged(&self, blocks: &[Self::Block]) -> impl Future<Output = io::Result<()>>;
    /// Stores verified blocks from a peer. The store's copy may be this member's only one, so it is deleted only if it is wrong.
    fn put_fetched(&self, blocks: &[Self::Block]) -> impl Future<Output = io::Result<UnreadableBlocks>>;
    fn delete_many(&self, ids: &[Self::Id]) -> impl Future<Output = io::Result<()>>;
    fn flush(&self) -> impl Future<Output = io::Result<()>>;
    /// Whether the store has any block; `None` if it can't tell.
    fn has_any(&self) -> impl Future<Output = Option<bool>>;
    /// The store's label. `None` if it has none, or doesn't support labels.
    fn owner(&self) -> impl Future<Output = io::Result<Option<String>>>;
    fn set_owner(&self, label: &str) -> impl Future<Output = io::Result<()>>;
}

/// The error has the kind [`io::ErrorKind::StorageFull`] if one of its causes is a lack of space.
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

/// Whether the store had no space.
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

/// The keys that are read from the list, or passed to the store, at once.
pub(crate) const PAGE_KEYS: usize = LIST_LIMIT_MAX;
