//! The per-block record of links and pins.
//!
//! Most blocks have neither, and therefore no `BlockRefs` record. The record is removed when the block is removed from
//! the catalog.

use std::collections::BTreeSet;

use blockraft_blocks::Codec;
use blockraft_blocks::identity_placeholder::IdentityCidPlaceholder;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::pins::pin::PinMode;
use crate::storage::record::{DecodeRecordError, decode, decode_as, encode, encode_as};

/// Per-block metadata: the codecs under which the block's links are recorded, and the pins that protect it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockRefs {
    /// The codecs with which the block has been decoded to record its links. The links differ by codec.
    pub linked: BTreeSet<Codec>,
    /// The immediate pins whose root is this block.
    pub pins: BTreeSet<(Codec, PinMode)>,
    /// The number of pins that protect the block, including those rooted at it. All recursive pins created by
    /// [requests](crate::RequestCommand) together count as one per codec. While this is above 0, the block can be
    /// neither deleted nor garbage-collected.
    pub holders: u64,
}

impl BlockRefs {
    /// Whether a pin covers the block.
    #[must_use]
    pub const fn is_held(&self) -> bool {
        self.holders > 0
    }

    /// Whether the block may be pinned as more than one DAG node, that is, under several codecs.
    pub(crate) fn may_have_other_codecs(&self) -> bool {
        self.holders > 1 && !self.linked.is_empty()
    }

    /// Whether the block has neither links nor pins.
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    pub(crate) fn decode(record: &[u8]) -> Result<Self, DecodeRecordError> {
        decode::<Self>(record)?.checked()
    }

    pub(crate) fn codecs(&self) -> BTreeSet<Codec> {
        self.linked.iter().copied().chain(self.pins.iter().map(|(codec, _)| *codec)).collect()
    }

    fn checked(self) -> Result<Self, DecodeRecordError> {
        let used_slots = self.codecs().into_iter().filter(|codec| !is_plain(*codec)).count();
        if self.is_empty() || used_slots > CODECS_MAX || self.holders < self.pins.len() as u64 {
            return Err(DecodeRecordError::BlockRefs);
        }
        Ok(self)
    }
}

/// A block's `BlockRefs` together with its links, as stored in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotBlockRefs {
    /// The block's record of links and pins.
    pub block_refs: BlockRefs,
    /// The links under each codec of [`BlockRefs::linked`], in the same order.
    pub links: Vec<DagLinks>,
}

impl SnapshotBlockRefs {
    /// The encoded record; never empty.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        self.encode_as(BLOCK_REFS_VERSION)
    }

    /// Encodes the record for a snapshot that contains gradual pins. The count in `holders` includes those pins, so a
    /// distinct version byte tells the receiver that the snapshot must contain their records too.
    pub(crate) fn encode_with_gradual_pins(&self) -> Bytes {
        self.encode_as(GRADUAL_VERSION)
    }

    /// Whether an encoded record belongs to a snapshot with gradual pins.
    pub(crate) fn is_with_gradual_pins(bytes: &[u8]) -> bool {
        bytes.first() == Some(&GRADUAL_VERSION)
    }

    fn encode_as(&self, version: u8) -> Bytes {
        let links: Vec<&[DagNodeId]> = self.links.iter().map(DagLinks::as_slice).collect();
        encode_as(version, &(&self.block_refs, links)).into()
    }

    /// Decodes the output of [`encode`](Self::encode), also from an untrusted peer.
    ///
    /// # Errors
    /// The bytes are not a valid record.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeRecordError> {
        let version = if Self::is_with_gradual_pins(bytes) { GRADUAL_VERSION } else { BLOCK_REFS_VERSION };
        let (block_refs, links): (BlockRefs, Vec<Vec<DagNodeId>>) = decode_as(version, bytes)?;
        let block_refs = block_refs.checked()?;
        let links: Vec<DagLinks> = links
            .into_iter()
            .map(DagLinks::wide)
            .collect::<Result<_, _>>()
            .map_err(|_| DecodeRecordError::BlockRefs)?;
        if links.len() != block_refs.linked.len() {
            return Err(DecodeRecordError::BlockRefs);
        }
        Ok(Self { block_refs, links })
    }
}

/// Whether `codec` is a format that can't contain links: raw, CBOR or JSON.
pub(crate) fn is_plain(codec: Codec) -> bool {
    PLAIN_CODECS.contains(&IdentityCidPlaceholder::unmarked(codec))
}

/// The maximum number of codecs under which links or pins of one block are recorded. From
/// [`ClusterVersion::Upkeep`](crate::ClusterVersion::Upkeep) on, raw, CBOR and JSON count toward this limit only if
/// links are recorded for them.
pub const CODECS_MAX: usize = 4;

/// The maximum total number of codecs of one block: [`CODECS_MAX`], plus the link-free codecs that are exempt from that
/// limit. Each of those can occur twice: as itself, and marked as an `IdentityCidPlaceholder`.
pub const ALL_CODECS_MAX: usize = CODECS_MAX + 2 * PLAIN_CODECS.len();

const PLAIN_CODECS: [Codec; 3] = [Codec::RAW, Codec::CBOR, Codec::JSON];

/// The record version in a snapshot without gradual pins.
const BLOCK_REFS_VERSION: u8 = 1;
/// The record version in a snapshot with gradual pins.
const GRADUAL_VERSION: u8 = 2;
