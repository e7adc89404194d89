//! A pack: a CARv1 file of blocks under raw CIDs, whose root is the first block.

use std::fmt;

use blockraft_blocks::{Block, Cid, Codec, Multihash};
use blockraft_files::dag::car::CarEncoder;
use bytes::Bytes;
use unsigned_varint::decode;

use crate::packs::index::Index;

/// A pack under construction, which accepts more blocks.
pub struct OpenPack {
    bytes_max: usize,
    encoder: CarEncoder,
    bytes: Vec<u8>,
    blocks: Vec<(Multihash, u32, u32)>,
}

impl OpenPack {
    /// Starts a pack with the block `first` and a capacity of `bytes_max`. If `first` exceeds the capacity, it is the
    /// pack's only block.
    #[must_use]
    pub fn new(first: Block, bytes_max: usize) -> Self {
        let (encoder, header) = CarEncoder::begin(&[first.cid(Codec::RAW)]);
        let mut bytes = Vec::with_capacity(bytes_max.max(header.len() + HEAD_BYTES_MAX + first.bytes().len()));
        bytes.extend_from_slice(&header);
        let mut pack = Self { bytes_max, encoder, bytes, blocks: Vec::new() };
        pack.push(first);
        pack
    }

    /// Whether the block fits.
    #[must_use]
    pub fn has_space_for(&self, block: &Block) -> bool {
        self.blocks.len() < BLOCKS_MAX && self.bytes.len() + HEAD_BYTES_MAX + block.bytes().len() <= self.bytes_max
    }

    /// Adds a block.
    pub fn push(&mut self, block: Block) {
        let name = *block.multihash();
        let [head, body] = self.encoder.section(&block.cid(Codec::RAW), block.into_bytes());
        self.bytes.extend_from_slice(&head);
        self.blocks.push((name, self.bytes.len() as u32, body.len() as u32));
        self.bytes.extend_from_slice(&body);
    }

    /// Finishes the pack, and returns its bytes and its index.
    #[must_use]
    pub fn close(self) -> (Bytes, Index) {
        let index = Index { pack_bytes: self.bytes.len() as u64, blocks: self.blocks };
        (self.bytes.into(), index)
    }
}

impl fmt::Debug for OpenPack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpenPack").field("blocks", &self.blocks.len()).finish_non_exhaustive()
    }
}

/// Builds the index of a pack from its bytes. Unlike a CAR decoder, the scan continues after a damaged block.
pub fn scan(pack: &[u8]) -> Index {
    let mut blocks = Vec::new();
    let mut rest = pack;
    while let Some((section, behind)) = decode::usize(rest).ok().and_then(|(length, at)| at.split_at_checked(length)) {
        rest = behind;
        if let Some((name, body)) = block_in(section) {
            blocks.push((name, (pack.len() - rest.len() - body.len()) as u32, body.len() as u32));
        }
    }
    Index { pack_bytes: pack.len() as u64, blocks }
}

/// Parses and verifies the block in a CAR section; `None` for the CAR header or a damaged section.
fn block_in(section: &[u8]) -> Option<(Multihash, &[u8])> {
    // Skip the four varints that precede the CID's digest: version, codec, hash function and digest length.
    let (digest_bytes, digest) = (0..4).try_fold((0, section), |(_, rest), _| decode::usize(rest).ok())?;
    let body = digest.get(digest_bytes..)?;
    let name = *Cid::from_bytes(section.get(..section.len() - body.len())?).ok()?.multihash()?;
    name.names(body).then_some((name, body))
}

/// The maximum number of blocks in a pack.
pub const BLOCKS_MAX: usize = 32_768;

/// An upper limit for the length prefix of a CAR section plus the longest CID.
pub(crate) const HEAD_BYTES_MAX: usize = 80;
