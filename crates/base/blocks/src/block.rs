//! A block: bytes together with their verified multihash.

use core::fmt;

use bytes::Bytes;
use thiserror::Error;

use crate::cid::{Cid, CidTarget, Codec};
use crate::hash::HashCode;
use crate::multihash::Multihash;

/// A block's bytes together with their verified multihash.
///
/// A block can't be constructed from bytes that don't match. A block may be empty. IPFS turns an empty file into the
/// empty block, and clients and stores of IPFS expect to be able to keep it.
///
/// A clone shares the bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct Block {
    multihash: Multihash,
    bytes: Bytes,
    /// The CRC32C of `bytes`. It is computed before hashing, so bytes that still match it are the bytes that were
    /// hashed.
    checksum: u32,
}

/// Bytes don't match their expected multihash or CID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BlockVerifyError {
    /// The bytes hash to another multihash.
    #[error("the block doesn't match its CID: the bytes hash to {found}")]
    Mismatch {
        /// The multihash of the bytes.
        found: Multihash,
    },
    /// The CID carries its bytes inline (identity), and the given bytes differ.
    #[error("the bytes differ from the data inlined in the identity CID")]
    InlineMismatch,
}

impl Block {
    /// Hashes `bytes` with the function `hash`, and returns the resulting block.
    #[must_use]
    pub fn hash(hash: HashCode, bytes: impl Into<Bytes>) -> Self {
        let ChecksummedBytes { bytes, checksum } = ChecksummedBytes::of(bytes.into());
        Self { multihash: Multihash::of(hash, &bytes), bytes, checksum }
    }

    /// Makes a block of `bytes` if they hash to `multihash`.
    ///
    /// # Errors
    ///
    /// [`BlockVerifyError::Mismatch`] if the bytes have another hash.
    pub fn verify(multihash: Multihash, bytes: impl Into<Bytes>) -> Result<Self, BlockVerifyError> {
        let body = ChecksummedBytes::of(bytes.into());
        let found = Multihash::of(multihash.hash_code(), &body.bytes);
        Self::found(found, multihash, body)
    }

    /// Hashes `bodies` into blocks, in order. This is much faster than hashing them one at a time.
    #[must_use]
    pub fn hash_many(hash: HashCode, bodies: impl IntoIterator<Item = impl Into<Bytes>>) -> Vec<Self> {
        let bodies: Vec<ChecksummedBytes> =
            bodies.into_iter().map(|bytes| ChecksummedBytes::of(bytes.into())).collect();
        let names = Multihash::of_many(hash, &bodies.iter().map(|body| body.bytes.as_ref()).collect::<Vec<_>>());
        let named = |(multihash, ChecksummedBytes { bytes, checksum })| Self { multihash, bytes, checksum };
        names.into_iter().zip(bodies).map(named).collect()
    }

    /// Verifies several blocks, much faster than one at a time.
    ///
    /// Returns the result of [`verify`](Self::verify) for each block, in order.
    #[must_use]
    pub fn verify_many(said: Vec<(Multihash, Bytes)>) -> Vec<Result<Self, BlockVerifyError>> {
        let said: Vec<(Multihash, ChecksummedBytes)> =
            said.into_iter().map(|(multihash, bytes)| (multihash, ChecksummedBytes::of(bytes))).collect();
        let is_usual = |said: &&(Multihash, ChecksummedBytes)| said.0.hash_code() == HashCode::Sha2_256;
        let usual: Vec<&[u8]> = said.iter().filter(is_usual).map(|(_, body)| body.bytes.as_ref()).collect();
        let mut usual = Multihash::of_many(HashCode::Sha2_256, &usual).into_iter();
        let verify = |(multihash, body): (Multihash, ChecksummedBytes)| {
            let found = match multihash.hash_code() {
                HashCode::Sha2_256 => usual.next().expect("every block was hashed"),
                other => Multihash::of(other, &body.bytes),
            };
            Self::found(found, multihash, body)
        };
        said.into_iter().map(verify).collect()
    }

    fn found(found: Multihash, multihash: Multihash, body: ChecksummedBytes) -> Result<Self, BlockVerifyError> {
        if found != multihash {
            return Err(BlockVerifyError::Mismatch { found });
        }
        let ChecksummedBytes { bytes, checksum } = body;
        Ok(Self { multihash, bytes, checksum })
    }

    /// Makes a block of `bytes` if they match `cid`.
    ///
    /// For an identity CID, the resulting block is hashed with [`HashCode::Sha2_256`]. Whether to store such a block at
    /// all is the caller's choice; Blockraft's own programs don't.
    ///
    /// # Errors
    ///
    /// [`BlockVerifyError`] if the bytes don't match.
    pub fn for_cid(cid: &Cid, bytes: impl Into<Bytes>) -> Result<Self, BlockVerifyError> {
        let bytes = bytes.into();
        match cid.target() {
            CidTarget::Stored(multihash) => Self::verify(*multihash, bytes),
            CidTarget::Inline(inline) if *inline == bytes => Ok(Self::hash(HashCode::default(), bytes)),
            CidTarget::Inline(_) => Err(BlockVerifyError::InlineMismatch),
        }
    }

    /// Returns the same block backed by `copy`, without hashing it again.
    ///
    /// `None` unless the copy equals the block's bytes and still has their [checksum](Self::checksum).
    #[must_use]
    pub fn with_copy(&self, copy: Bytes) -> Option<Self> {
        let ChecksummedBytes { bytes, checksum } = ChecksummedBytes::of(copy);
        (checksum == self.checksum && bytes == self.bytes).then_some(Self {
            multihash: self.multihash,
            bytes,
            checksum,
        })
    }

    /// The block's multihash.
    #[must_use]
    pub const fn multihash(&self) -> &Multihash {
        &self.multihash
    }

    /// The block's bytes.
    ///
    /// A clone shares them.
    #[must_use]
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The CRC32C of the bytes, taken before they were hashed.
    #[must_use]
    pub const fn checksum(&self) -> u32 {
        self.checksum
    }

    /// The block's bytes, without the multihash.
    #[must_use]
    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }

    /// The CIDv1 of the block under `codec`.
    ///
    /// A block doesn't know its codec: the same bytes may be `raw` to one reader and `dag-pb` to another.
    #[must_use]
    pub fn cid(&self, codec: Codec) -> Cid {
        Cid::v1(codec, self.multihash)
    }
}

/// Bytes with their checksum, not hashed yet.
struct ChecksummedBytes {
    bytes: Bytes,
    checksum: u32,
}

impl ChecksummedBytes {
    fn of(bytes: Bytes) -> Self {
        Self { checksum: crc_fast::crc32_iscsi(&bytes), bytes }
    }
}

impl fmt::Debug for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Block({}, {} bytes)", self.multihash, self.bytes.len())
    }
}

#[cfg(test)]
mod tests {
    use super::{Block, Bytes, HashCode};

    #[test]
    fn a_copy_needs_the_bytes_and_the_checksum_of_the_block() {
        let block = Block::hash(HashCode::Sha2_256, "right");
        let other = Block::hash(HashCode::Sha2_256, "wrong");
        let copy = Bytes::copy_from_slice(b"right");
        let copied = block.with_copy(copy.clone()).unwrap();
        assert!(copied == block && copied.bytes().as_ptr() == copy.as_ptr());
        // Two blocks that must reject `other`'s bytes as a copy: one whose checksum collides with `other`'s, and one
        // whose bytes changed in memory after hashing.
        let colliding = Block { checksum: other.checksum, ..block.clone() };
        let changed = Block { bytes: other.bytes.clone(), ..block.clone() };
        for block in [block, colliding, changed] {
            assert_eq!(block.with_copy(other.bytes.clone()), None);
        }
    }
}
