//! A placeholder block that represents an identity CID as the root of a pin.
//!
//! Pins identify their roots by multihash and codec. A placeholder has the bytes of the identity CID, hashed with
//! SHA2-256, and its codec is marked by setting the highest bit. No CID has that bit, so a pin of the identity CID is
//! distinct from a pin of the hashed CID.

use crate::block::Block;
use crate::cid::{Cid, CidTarget, Codec};
use crate::hash::HashCode;

/// The block and codec that stand in for an identity CID as the root of a pin.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct IdentityCidPlaceholder {
    /// A block with the CID's inline bytes.
    pub block: Block,
    /// The codec of the CID, with the placeholder bit set.
    pub codec: Codec,
}

impl IdentityCidPlaceholder {
    /// The placeholder for an identity CID; `None` for other CIDs.
    #[must_use]
    pub fn of(cid: &Cid) -> Option<Self> {
        let CidTarget::Inline(bytes) = cid.target() else { return None };
        Some(Self { block: Block::hash(HashCode::Sha2_256, bytes.clone()), codec: Codec(cid.codec().0 | MARK) })
    }

    /// Whether a codec has the placeholder bit set.
    #[must_use]
    pub const fn marks(codec: Codec) -> bool {
        codec.0 & MARK != 0
    }

    /// The codec with the placeholder bit cleared.
    #[must_use]
    pub const fn unmarked(codec: Codec) -> Codec {
        Codec(codec.0 & !MARK)
    }

    /// The identity CID that a placeholder block represents; `None` if the block is too long.
    #[must_use]
    pub fn identity_cid(block: &Block, codec: Codec) -> Option<Cid> {
        let mut bytes = Vec::new();
        for number in [1, Self::unmarked(codec).0, crate::cid::IDENTITY, block.bytes().len() as u64] {
            bytes.extend_from_slice(unsigned_varint::encode::u64(number, &mut unsigned_varint::encode::u64_buffer()));
        }
        Cid::from_bytes(&[&bytes[..], block.bytes()].concat()).ok()
    }
}

/// The codec bit that marks a placeholder for an identity CID. It is part of the catalog's format and of the client
/// protocol.
const MARK: u64 = 1 << 63;
