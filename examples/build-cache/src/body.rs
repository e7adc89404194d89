//! Cuts the body of an upload into chunks, and checks its length and its hash.

use blockraft_raft_blocks::Bytes;
use data_encoding::HEXLOWER;
use futures::stream::{Fuse, Stream, StreamExt};
use ring::digest::{Context, SHA256};
use tokio::time::timeout;

use crate::cache::{CHUNK_BYTES, CLIENT_TIMEOUT};
use crate::error::Error;
use crate::records::content_hash;

/// The chunks of an upload. The cuts are at fixed offsets, so that equal objects share their blocks.
pub(crate) struct Chunks<'a, B> {
    body: Fuse<B>,
    /// What has arrived beyond the last chunk.
    rest: Bytes,
    remaining: u64,
    hash: Option<(&'a str, Context)>,
}

impl<'a, E, B: Stream<Item = Result<Bytes, E>> + Unpin> Chunks<'a, B> {
    pub(crate) fn new(name: &'a str, size: u64, body: B) -> Self {
        let hash = content_hash(name).map(|expected| (expected, Context::new(&SHA256)));
        Self { body: body.fuse(), rest: Bytes::new(), remaining: size, hash }
    }

    /// Checks the whole body before it returns the last chunk, so that nothing is evicted for a small body that is wrong.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let length = self.remaining.min(CHUNK_BYTES as u64) as usize;
        let mut chunk = Vec::with_capacity(length);
        while chunk.len() < length {
            if !self.has_more().await? {
                return Err(Error::BadBody);
            }
            chunk.extend_from_slice(&self.rest.split_to(self.rest.len().min(length - chunk.len())));
        }
        self.remaining -= length as u64;
        if let Some((_, hash)) = &mut self.hash {
            hash.update(&chunk);
        }
        if self.remaining == 0 {
            self.check_end().await?;
        }
        Ok((length > 0).then(|| chunk.into()))
    }

    async fn check_end(&mut self) -> Result<(), Error> {
        if self.has_more().await? {
            return Err(Error::BadBody);
        }
        let Some((expected, hash)) = self.hash.take() else { return Ok(()) };
        let hash = HEXLOWER.encode(hash.finish().as_ref());
        if hash == expected { Ok(()) } else { Err(Error::WrongHash(hash)) }
    }

    /// Waits until `rest` has bytes, or the body has ended.
    async fn has_more(&mut self) -> Result<bool, Error> {
        while self.rest.is_empty() {
            let next = timeout(CLIENT_TIMEOUT, self.body.next()).await.map_err(|_| Error::Stalled)?;
            let Some(bytes) = next else { return Ok(false) };
            self.rest = bytes.map_err(|_| Error::BadBody)?;
        }
        Ok(true)
    }
}
