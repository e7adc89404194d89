//! How a blob is cut into chunks and pages, and how those are named. All of this is part of the stored format.

use blockraft_raft_blocks::{BLOB_CHUNK_CODEC, HashCode, HashedBlock, Multihash};
use bytes::{Bytes, BytesMut};
use cid::Cid;

use crate::info::BlobVersion;

/// A SHA-256 hash.
pub(crate) type Digest = [u8; 32];

/// Cuts pieces of any size into pages. It copies only chunks that span several pieces.
#[derive(Debug, Default)]
pub(crate) struct PageCutter {
    chunks: Vec<Bytes>,
    partial: BytesMut,
}

impl PageCutter {
    /// Takes bytes from `piece` until a page is full, and returns that page's chunks. `None` means that `piece` is used up.
    pub(crate) fn cut(&mut self, piece: &mut Bytes) -> Option<Vec<Bytes>> {
        let chunk_bytes = chunk_bytes() as usize;
        while !piece.is_empty() {
            let part = piece.split_to(piece.len().min(chunk_bytes - self.partial.len()));
            if part.len() == chunk_bytes {
                self.chunks.push(part);
            } else {
                self.partial.extend_from_slice(&part);
                if self.partial.len() == chunk_bytes {
                    self.chunks.push(core::mem::take(&mut self.partial).freeze());
                }
            }
            if self.chunks.len() as u64 == PAGE_CHUNKS {
                return Some(core::mem::take(&mut self.chunks));
            }
        }
        None
    }

    /// The chunks of the last page, which isn't full.
    pub(crate) fn rest(&mut self) -> Vec<Bytes> {
        let Self { mut chunks, partial } = core::mem::take(self);
        chunks.extend((!partial.is_empty()).then(|| partial.freeze()));
        chunks
    }
}

/// The hashed chunks of one page.
pub(crate) struct HashedPage(pub(crate) Vec<HashedBlock>);

impl HashedPage {
    pub(crate) fn of_chunks(chunks: Vec<Bytes>) -> Self {
        Self(HashedBlock::of_many(BLOB_CHUNK_CODEC, chunks))
    }

    pub(crate) fn of_bytes(bytes: &Bytes) -> Self {
        Self::of_chunks(bytes.chunks(chunk_bytes() as usize).map(|chunk| bytes.slice_ref(chunk)).collect())
    }

    pub(crate) fn size(&self) -> u64 {
        self.0.iter().map(|chunk| chunk.bytes().len() as u64).sum()
    }

    pub(crate) fn digest(&self) -> Digest {
        sha256(&Vec::from_iter(self.0.iter().map(|chunk| chunk.cid().hash().digest())).concat())
    }

    /// The version of the blob that consists of this page.
    pub(crate) fn version(&self) -> BlobVersion {
        version_of((!self.0.is_empty()).then(|| self.digest()), self.size())
    }
}

/// Hashes in two levels, so that a writer remembers one digest for each page instead of one for each chunk.
pub(crate) fn version_of(pages: impl IntoIterator<Item = Digest>, size: u64) -> BlobVersion {
    BlobVersion(sha256(&Vec::from_iter(pages.into_iter().flatten().chain(size.to_le_bytes()))))
}

pub(crate) fn sha256(bytes: &[u8]) -> Digest {
    Multihash::of(HashCode::Sha2_256, bytes).digest().try_into().expect("SHA-256 has 32 bytes")
}

pub(crate) fn chunk_cid(digest: &Digest) -> Cid {
    Cid::new_v1(BLOB_CHUNK_CODEC, cid::multihash::Multihash::wrap(SHA2_256, digest).expect("a digest of 32 bytes fits"))
}

/// The digest in `cid`, if that is the CID of a chunk.
pub(crate) fn chunk_digest(cid: &Cid) -> Option<Digest> {
    cid.hash().digest().try_into().ok().filter(|_| cid.codec() == BLOB_CHUNK_CODEC && cid.hash().code() == SHA2_256)
}

/// The length of the chunk at `index` in a blob or page of `size` bytes.
pub(crate) fn chunk_length(size: u64, index: u64) -> u64 {
    size.saturating_sub(index.saturating_mul(chunk_bytes())).min(chunk_bytes())
}

pub(crate) fn page_bytes() -> u64 {
    PAGE_CHUNKS * chunk_bytes()
}

/// An unaligned read of a few KiB touches two chunks.
pub(crate) fn chunk_bytes() -> u64 {
    #[cfg(test)]
    if let Some(bytes) = crate::tests::CHUNK_BYTES.get() {
        return bytes;
    }
    128 << 10
}

pub(crate) const PAGE_CHUNKS: u64 = 8;

const SHA2_256: u64 = 0x12;
