//! What the replication needs from a store, whether its key is a multihash or a CID.

use core::error::Error;
use core::fmt::Display;
use std::io;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::key::Key;

/// A user's store, with the types and formats of its API.
pub(crate) trait Backend: Send + Sync + 'static {
    type Id: Display + Send + Sync;
    type Block: Send + Sync;
    type Command: Serialize + DeserializeOwned + Send + 'static;

    /// The first byte of a full snapshot. A local snapshot has the next number.
    const SNAPSHOT_FORMAT: u8;

    fn parse(key: &Key) -> io::Result<Self::Id>;
    fn verify(id: Self::Id, bytes: Bytes) -> Option<Self::Block>;
    fn bytes(block: &Self::Block) -> &Bytes;
    /// `block` was read with [`get`](Self::get).
    fn put_command(block: Self::Block) -> Self::Command;
    /// The key of a command, and its block if it is a put.
    fn split(command: Self::Command) -> (Key, Option<Self::Block>);

    /// Verifies the block. `None` without an intact copy.
    fn get(&self, id: Self::Id) -> impl Future<Output = io::Result<Option<Self::Block>>> + Send;
    fn has_many(&self, ids: &[Self::Id]) -> impl Future<Output = io::Result<Vec<bool>>>;
    /// Never stores an unverified block, and replaces damaged copies.
    fn put_many(&self, blocks: &[Self::Block]) -> impl Future<Output = io::Result<()>>;
    fn delete_many(&self, ids: &[Self::Id]) -> impl Future<Output = io::Result<()>>;
    fn flush(&self) -> impl Future<Output = io::Result<()>>;
}

pub(crate) fn store_failed(error: &dyn Error) -> io::Error {
    let causes = core::iter::successors(error.source(), |cause| (*cause).source());
    io::Error::other(causes.fold(format!("the block store failed: {error}"), |all, cause| format!("{all}: {cause}")))
}
