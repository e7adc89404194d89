//! Content identifiers, parsed strictly.
//!
//! A CID needs the shortest varints, a known hash function, and no bytes after the digest. Equal CIDs compare equal and
//! print the same, in whatever text or binary form they arrive, so that no block can be stored twice or hidden behind a
//! second encoding of its CID.

use core::fmt;
use core::str::FromStr;

use bytes::Bytes;
use multibase::Base;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::hash::{HashCode, UnsupportedHash};
use crate::multihash::{self, Multihash, ParseMultihashError};

/// A content identifier: a codec, and either a block's multihash or inline bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cid {
    version: CidVersion,
    codec: Codec,
    target: CidTarget,
}

/// The version of a [`Cid`], which decides its binary and text form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CidVersion {
    /// A bare sha2-256 multihash, in base58btc (`Qm…`); its codec is always dag-pb.
    V0,
    /// Version, codec and multihash, printed in base32 (`b…`).
    V1,
}

/// What a [`Cid`] refers to: a stored block or inline bytes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CidTarget {
    /// The multihash of a block, which must be looked up in a store.
    Stored(Multihash),
    /// The content of an identity CID, at most [`INLINE_BYTES_MAX`] bytes. It is served directly from the CID, and
    /// stored as a block only when pinned.
    Inline(Bytes),
}

/// The format of a block's bytes: a multicodec number below 2^63.
///
/// Any number is accepted, since stores don't read blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Codec(pub u64);

/// Text or bytes that aren't an accepted CID.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ParseCidError {
    /// Longer than [`CID_BYTES_MAX`].
    #[error("the CID is longer than the limit of {CID_BYTES_MAX} bytes")]
    TooLong,
    /// The text is in no known multibase.
    #[error("not a CID: neither a CIDv0 in base58btc nor a multibase text")]
    Text,
    /// A varint is truncated, too large, or not in its shortest form.
    #[error("not a CID: bad varint")]
    Varint,
    /// A version other than 0 and 1.
    #[error("CID version {version} is not supported")]
    Version {
        /// The version that was found.
        version: u64,
    },
    /// A CIDv0 inside a multibase prefix, which the specification forbids.
    #[error("a CIDv0 must be written in base58btc, without a multibase prefix")]
    PrefixedV0,
    /// An identity CID's content exceeds the size limit, or doesn't have the declared length.
    #[error("an identity CID declares {bytes} bytes: it must hold exactly that many, and at most {INLINE_BYTES_MAX}")]
    Inline {
        /// The declared length in bytes.
        bytes: u64,
    },
    /// The multihash isn't accepted.
    #[error("the CID's multihash is invalid or unsupported")]
    Multihash(#[source] ParseMultihashError),
}

/// The error for a CIDv0 of a multihash that isn't sha2-256.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a CIDv0 must use sha2-256, not {hash}")]
pub struct NotCidV0Error {
    /// The hash function that was given.
    pub hash: HashCode,
}

/// A name or number that isn't a codec.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("codec {name:?} is neither raw, dag-pb, dag-cbor, dag-json, cbor, json nor a number such as 0x55")]
pub struct ParseCodecError {
    /// The name that was found.
    pub name: String,
}

impl Cid {
    /// The CIDv1 of a block.
    #[must_use]
    pub const fn v1(codec: Codec, multihash: Multihash) -> Self {
        Self { version: CidVersion::V1, codec, target: CidTarget::Stored(multihash) }
    }

    /// The CIDv0 of a dag-pb block.
    ///
    /// # Errors
    ///
    /// [`NotCidV0Error`] unless the multihash is sha2-256.
    pub fn v0(multihash: Multihash) -> Result<Self, NotCidV0Error> {
        match multihash.hash_code() {
            HashCode::Sha2_256 => Ok(Self::v0_unchecked(multihash)),
            hash => Err(NotCidV0Error { hash }),
        }
    }

    /// Reads a binary CID that fills `bytes` exactly.
    ///
    /// # Errors
    ///
    /// [`ParseCidError`]. Whatever the input, parsing allocates only for the content of an identity CID.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, ParseCidError> {
        if bytes.len() > CID_BYTES_MAX {
            return Err(ParseCidError::TooLong);
        }
        // The specification's rule: 34 bytes that start like a sha2-256 multihash are a CIDv0.
        if bytes.len() == 34 && bytes.starts_with(&[0x12, 0x20]) {
            return Multihash::from_bytes(bytes).map(Self::v0_unchecked).map_err(ParseCidError::Multihash);
        }
        let (version, rest) = varint(bytes)?;
        if version != 1 {
            return Err(ParseCidError::Version { version });
        }
        let (codec, multihash) = varint(rest)?;
        let (hash, rest) = varint(multihash)?;
        let target = if hash == IDENTITY {
            let (announced, inline) = varint(rest)?;
            if announced != inline.len() as u64 || inline.len() > INLINE_BYTES_MAX {
                return Err(ParseCidError::Inline { bytes: announced });
            }
            CidTarget::Inline(Bytes::copy_from_slice(inline))
        } else {
            CidTarget::Stored(Multihash::from_bytes(multihash).map_err(ParseCidError::Multihash)?)
        };
        Ok(Self { version: CidVersion::V1, codec: Codec(codec), target })
    }

    /// The binary form.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(80);
        if self.version == CidVersion::V1 {
            push_varint(&mut bytes, 1);
            push_varint(&mut bytes, self.codec.0);
        }
        match &self.target {
            CidTarget::Stored(multihash) => bytes.extend_from_slice(multihash.as_bytes()),
            CidTarget::Inline(inline) => {
                push_varint(&mut bytes, IDENTITY);
                push_varint(&mut bytes, inline.len() as u64);
                bytes.extend_from_slice(inline);
            }
        }
        bytes
    }

    /// The version.
    #[must_use]
    pub const fn version(&self) -> CidVersion {
        self.version
    }

    /// The codec, which gives the format of the block's bytes.
    #[must_use]
    pub const fn codec(&self) -> Codec {
        self.codec
    }

    /// What the CID refers to: a stored block, or bytes inlined in the CID.
    #[must_use]
    pub const fn target(&self) -> &CidTarget {
        &self.target
    }

    /// The multihash of the block to look up; `None` for inline bytes.
    #[must_use]
    pub const fn multihash(&self) -> Option<&Multihash> {
        match &self.target {
            CidTarget::Stored(multihash) => Some(multihash),
            CidTarget::Inline(_) => None,
        }
    }

    fn v0_unchecked(multihash: Multihash) -> Self {
        Self { version: CidVersion::V0, codec: Codec::DAG_PB, target: CidTarget::Stored(multihash) }
    }
}

impl FromStr for Cid {
    type Err = ParseCidError;

    /// Reads a CIDv0 in base58btc or a CIDv1 in any multibase. Paths (`/ipfs/…`) are not CIDs.
    fn from_str(text: &str) -> Result<Self, ParseCidError> {
        if text.len() > TEXT_CHARACTERS_MAX {
            return Err(ParseCidError::TooLong);
        }
        if text.len() == 46 && text.starts_with("Qm") {
            let bytes = Base::Base58Btc.decode(text).map_err(|_| ParseCidError::Text)?;
            return Self::from_bytes(&bytes);
        }
        let (_, bytes) = multibase::decode(text).map_err(|_| ParseCidError::Text)?;
        let cid = Self::from_bytes(&bytes)?;
        match cid.version {
            CidVersion::V0 => Err(ParseCidError::PrefixedV0),
            CidVersion::V1 => Ok(cid),
        }
    }
}

impl fmt::Display for Cid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = self.to_bytes();
        match self.version {
            CidVersion::V0 => f.pad(&Base::Base58Btc.encode(bytes)),
            CidVersion::V1 => f.pad(&multibase::encode(Base::Base32Lower, bytes)),
        }
    }
}

impl fmt::Debug for Cid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cid({self})")
    }
}

impl From<UnsupportedHash> for ParseCidError {
    fn from(unsupported: UnsupportedHash) -> Self {
        Self::Multihash(unsupported.into())
    }
}

impl Codec {
    /// Bytes without links.
    pub const RAW: Self = Self(0x55);
    /// `MerkleDAG` protobuf, the format of UnixFS directories and files.
    pub const DAG_PB: Self = Self(0x70);
    /// CBOR with links.
    pub const DAG_CBOR: Self = Self(0x71);
    /// JSON with links.
    pub const DAG_JSON: Self = Self(0x0129);
    /// Plain CBOR.
    pub const CBOR: Self = Self(0x51);
    /// Plain JSON.
    pub const JSON: Self = Self(0x0200);

    const NAMED: [(&'static str, Self); 6] = [
        ("raw", Self::RAW),
        ("dag-pb", Self::DAG_PB),
        ("dag-cbor", Self::DAG_CBOR),
        ("dag-json", Self::DAG_JSON),
        ("cbor", Self::CBOR),
        ("json", Self::JSON),
    ];
}

impl FromStr for Codec {
    type Err = ParseCodecError;

    /// Reads a multicodec name or a hexadecimal number with `0x` in front.
    fn from_str(name: &str) -> Result<Self, ParseCodecError> {
        let named = Self::NAMED.iter().find(|(known, _)| *known == name).map(|(_, codec)| *codec);
        named
            .or_else(|| {
                let digits = name.strip_prefix("0x").filter(|digits| digits.bytes().all(|d| d.is_ascii_hexdigit()))?;
                u64::from_str_radix(digits, 16).ok().filter(|number| *number < 1 << 63).map(Self)
            })
            .ok_or_else(|| ParseCodecError { name: name.to_owned() })
    }
}

impl fmt::Display for Codec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match Self::NAMED.iter().find(|(_, codec)| codec == self) {
            Some((name, _)) => f.pad(name),
            None => write!(f, "{:#x}", self.0),
        }
    }
}

fn varint(bytes: &[u8]) -> Result<(u64, &[u8]), ParseCidError> {
    multihash::varint(bytes).ok_or(ParseCidError::Varint)
}

fn push_varint(bytes: &mut Vec<u8>, number: u64) {
    bytes.extend_from_slice(unsigned_varint::encode::u64(number, &mut unsigned_varint::encode::u64_buffer()));
}

/// The longest accepted binary CID, in bytes.
pub const CID_BYTES_MAX: usize = 256;

/// The most bytes that an identity CID may carry.
pub const INLINE_BYTES_MAX: usize = 128;

/// The multicodec number of the identity "hash".
pub(crate) const IDENTITY: u64 = 0;

/// The longest accepted CID text: [`CID_BYTES_MAX`] bytes in base 2, the least compact multibase, plus the prefix.
const TEXT_CHARACTERS_MAX: usize = 1 + 8 * CID_BYTES_MAX;
