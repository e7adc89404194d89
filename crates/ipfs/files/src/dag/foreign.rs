//! CIDs with unsupported hash functions, and finding the length of a CID at the start of a buffer.

use core::fmt;

use blockraft_blocks::Cid;
use blockraft_blocks::cid::{CID_BYTES_MAX, ParseCidError};
use blockraft_blocks::multihash::ParseMultihashError;
use multibase::Base;

/// A well-formed CID with an unknown hash function or a shortened digest, such as SHA-1 of git.
///
/// Values keep such links, so that a block can be shown and converted. No store can hold the linked block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsupportedHashCid {
    bytes: Vec<u8>,
}

impl UnsupportedHashCid {
    /// The binary form.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }
}

impl fmt::Display for UnsupportedHashCid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&multibase::encode(Base::Base32Lower, &self.bytes))
    }
}

/// A link's parsed CID: either supported, or well-formed but with an unsupported hash.
#[derive(Debug)]
pub(crate) enum ParsedCid {
    Known(Cid),
    Foreign { cid: UnsupportedHashCid, refusal: ParseCidError },
}

impl ParsedCid {
    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Self, ParseCidError> {
        let refusal = match Cid::from_bytes(bytes) {
            Ok(cid) => return Ok(Self::Known(cid)),
            Err(refusal) => refusal,
        };
        let is_foreign = matches!(
            refusal,
            ParseCidError::Multihash(ParseMultihashError::Unsupported(_) | ParseMultihashError::DigestLength { .. })
        );
        if is_foreign && cid_length(bytes) == Ok(bytes.len()) {
            return Ok(Self::Foreign { cid: UnsupportedHashCid { bytes: bytes.to_vec() }, refusal });
        }
        Err(refusal)
    }

    pub(crate) fn from_text(text: &str) -> Result<Self, ParseCidError> {
        match text.parse() {
            Ok(cid) => Ok(Self::Known(cid)),
            // Only the multihash is unsupported, so decode the text again to keep it as an `UnsupportedHashCid`. This
            // error implies that the text is short enough to decode, and in a known base.
            Err(ParseCidError::Multihash(refusal)) => match multibase::decode(text) {
                Ok((_, bytes)) => Self::from_bytes(&bytes),
                Err(_) => Err(ParseCidError::Multihash(refusal)),
            },
            Err(refusal) => Err(refusal),
        }
    }
}

/// The length of the CID at the beginning of `bytes`. `bytes` needn't contain the whole CID.
pub(crate) fn cid_length(bytes: &[u8]) -> Result<usize, ParseCidError> {
    if bytes.starts_with(&V0_START) {
        return Ok(V0_BYTES);
    }
    // Version, codec, hash function and digest length are varints. The digest follows.
    let mut rest = bytes;
    let mut number = 0;
    for part in 0..4 {
        (number, rest) = unsigned_varint::decode::u64(rest).map_err(|_| ParseCidError::Varint)?;
        if part == 0 && number != 1 {
            return Err(ParseCidError::Version { version: number });
        }
    }
    let digest = usize::try_from(number).ok().filter(|digest| *digest <= CID_BYTES_MAX);
    Ok(bytes.len() - rest.len() + digest.ok_or(ParseCidError::TooLong)?)
}

/// The first bytes of a CIDv0: sha2-256, 32 bytes.
const V0_START: [u8; 2] = [0x12, 0x20];

const V0_BYTES: usize = 34;
