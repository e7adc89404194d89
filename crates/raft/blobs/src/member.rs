//! A member with the types of its logic and its store erased, so that `Blobs` has no type parameters.

use core::any::Any;
use std::io;

use blockraft_raft::{Error, ErrorKind, Membership, RaftNode, RaftStats};
use blockraft_raft_blocks::{BlocksWithState, CidStore, HashedBlock, State, StateCommand};
use bytes::Bytes;
use futures::future::BoxFuture;

use crate::chunks::{Digest, chunk_cid};
use crate::command::{BlobAction, BlobCommand, Outcome};
use crate::logic::BlobLogic;

/// Each method is that of `RaftNode`.
pub(crate) trait BlobMember: Send + Sync {
    fn execute(&self, action: BlobAction, chunks: &[HashedBlock]) -> BoxFuture<'_, Result<Outcome, Error>>;
    fn read_erased(&self, kind: ReadKind, read: ErasedRead) -> BoxFuture<'_, Result<Box<dyn Any + Send>, Error>>;
    fn members(&self) -> BoxFuture<'_, Result<Membership, Error>>;
    fn stats(&self) -> RaftStats;
    fn stopped(&self) -> BoxFuture<'_, Error>;
}

impl dyn BlobMember {
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        kind: ReadKind,
        read: impl FnOnce(&dyn BlobView) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let result = self.read_erased(kind, Box::new(|view| Box::new(read(view)))).await?;
        Ok(*result.downcast().expect("a read returns the result of its function"))
    }
}

pub(crate) type ErasedRead = Box<dyn FnOnce(&dyn BlobView) -> Box<dyn Any + Send> + Send>;

#[derive(Clone, Copy)]
pub(crate) enum ReadKind {
    /// A linearizable read of a few rows.
    Lookup,
    /// A linearizable read of many rows, on a thread that may block.
    Scan,
    /// A read of a few rows that asks no other member. It sees at least what this process has seen before.
    Local,
}

pub(crate) trait BlobView {
    fn state(&self) -> State<'_>;
    fn chunk(&self, digest: &Digest) -> ChunkRead;
}

/// As `CidBlocks::get`: the result is `None` if the chunk is deleted before or during the read.
pub(crate) type ChunkRead = BoxFuture<'static, io::Result<Option<Bytes>>>;

impl<L: BlobLogic, S: CidStore> BlobMember for RaftNode<BlocksWithState<L, S>> {
    fn execute(&self, action: BlobAction, chunks: &[HashedBlock]) -> BoxFuture<'_, Result<Outcome, Error>> {
        let reply = self.append_entry(StateCommand::with_hashed_blocks(L::blob_command(BlobCommand(action)), chunks));
        Box::pin(async {
            let reply = reply.await?.into_reply().and_then(L::blob_reply);
            let advice = "`BlobLogic::blob_reply` must return the reply of `BlobCommand::apply`";
            reply.map(|reply| reply.0).ok_or_else(|| ErrorKind::Invalid.saying(advice))
        })
    }

    fn read_erased(&self, kind: ReadKind, read: ErasedRead) -> BoxFuture<'_, Result<Box<dyn Any + Send>, Error>> {
        let read = move |app: &BlocksWithState<L, S>| read(app);
        match kind {
            ReadKind::Lookup => Box::pin(self.read(read)),
            ReadKind::Scan => Box::pin(self.read_blocking(read)),
            ReadKind::Local => Box::pin(self.read_stale(read)),
        }
    }

    fn members(&self) -> BoxFuture<'_, Result<Membership, Error>> {
        Box::pin(Self::members(self))
    }

    fn stats(&self) -> RaftStats {
        Self::stats(self)
    }

    fn stopped(&self) -> BoxFuture<'_, Error> {
        Box::pin(Self::stopped(self))
    }
}

impl<L: BlobLogic, S: CidStore> BlobView for BlocksWithState<L, S> {
    fn state(&self) -> State<'_> {
        Self::state(self)
    }

    fn chunk(&self, digest: &Digest) -> ChunkRead {
        Box::pin(self.blocks().get(&chunk_cid(digest)))
    }
}
