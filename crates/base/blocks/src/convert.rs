//! Conversions to and from the types of the crates `cid` 0.11 and `multihash` 0.19.
//!
//! Those crates accept any hash function and digest length, so a conversion from their types applies the same checks as
//! parsing. In the other direction only the size matters: `cid::Cid` holds every CID of a stored block, and identity
//! CIDs of up to 64 bytes. `cid::CidGeneric<128>` holds every [`Cid`].
//!
//! ```
//! use blockraft_blocks::{Block, Cid, Codec, HashCode, Multihash};
//!
//! let block = Block::hash(HashCode::Sha2_256, "hello world");
//! let theirs = cid::Cid::try_from(block.cid(Codec::RAW))?;
//! assert_eq!(theirs.to_string(), "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e");
//! assert_eq!(Cid::try_from(theirs)?, block.cid(Codec::RAW));
//! assert_eq!(&Multihash::try_from(theirs.hash())?, block.multihash());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use ::cid::CidGeneric;
use ::cid::multihash::Multihash as MultihashGeneric;
use thiserror::Error;

use crate::cid::{Cid, CidTarget, CidVersion, IDENTITY, ParseCidError};
use crate::hash::HashCode;
use crate::multihash::{Multihash, ParseMultihashError};

/// The error for a digest, or the bytes of an identity CID, that is too long for the `CidGeneric` being converted to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a digest of {bytes} bytes doesn't fit into CidGeneric<{bytes_max}>: convert to a larger CidGeneric")]
#[non_exhaustive]
pub struct DigestTooLong {
    /// The length of the digest.
    pub bytes: usize,
    /// The longest digest, in bytes, that fits in the type being converted to.
    pub bytes_max: usize,
}

impl<const S: usize> TryFrom<&Cid> for CidGeneric<S> {
    type Error = DigestTooLong;

    fn try_from(cid: &Cid) -> Result<Self, DigestTooLong> {
        let (code, digest) = match cid.target() {
            CidTarget::Stored(multihash) => (multihash.hash_code().code(), multihash.digest()),
            CidTarget::Inline(bytes) => (IDENTITY, &**bytes),
        };
        let hash =
            MultihashGeneric::wrap(code, digest).map_err(|_| DigestTooLong { bytes: digest.len(), bytes_max: S })?;
        Ok(match cid.version() {
            CidVersion::V0 => Self::new_v0(hash).expect("a CIDv0 is always sha2-256"),
            CidVersion::V1 => Self::new_v1(cid.codec().0, hash),
        })
    }
}

impl<const S: usize> TryFrom<Cid> for CidGeneric<S> {
    type Error = DigestTooLong;

    fn try_from(cid: Cid) -> Result<Self, DigestTooLong> {
        Self::try_from(&cid)
    }
}

impl<const S: usize> TryFrom<&CidGeneric<S>> for Cid {
    type Error = ParseCidError;

    fn try_from(cid: &CidGeneric<S>) -> Result<Self, ParseCidError> {
        Self::from_bytes(&cid.to_bytes())
    }
}

impl<const S: usize> TryFrom<CidGeneric<S>> for Cid {
    type Error = ParseCidError;

    fn try_from(cid: CidGeneric<S>) -> Result<Self, ParseCidError> {
        Self::try_from(&cid)
    }
}

impl From<&Multihash> for MultihashGeneric<64> {
    fn from(multihash: &Multihash) -> Self {
        Self::wrap(multihash.hash_code().code(), multihash.digest()).expect("no digest is longer than that of sha2-512")
    }
}

impl From<Multihash> for MultihashGeneric<64> {
    fn from(multihash: Multihash) -> Self {
        Self::from(&multihash)
    }
}

impl<const S: usize> TryFrom<&MultihashGeneric<S>> for Multihash {
    type Error = ParseMultihashError;

    fn try_from(multihash: &MultihashGeneric<S>) -> Result<Self, ParseMultihashError> {
        Self::wrap(HashCode::try_from(multihash.code())?, multihash.digest())
    }
}

impl<const S: usize> TryFrom<MultihashGeneric<S>> for Multihash {
    type Error = ParseMultihashError;

    fn try_from(multihash: MultihashGeneric<S>) -> Result<Self, ParseMultihashError> {
        Self::try_from(&multihash)
    }
}
