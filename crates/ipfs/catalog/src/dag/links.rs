//! The links of a DAG node.

use std::sync::Arc;

use foldhash::fast::RandomState;
use indexmap::IndexSet;
use thiserror::Error;

use crate::dag::node_id::DagNodeId;
use crate::storage::record::{DecodeRecordError, decode, encode};

/// The links of one DAG node, without repetitions, in the order of the block.
///
/// Clones share the memory.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DagLinks(Arc<[DagNodeId]>);

/// A block has more links than can be recorded. A block with so many links can't be part of a recursive pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TooManyLinksError {
    /// The block has too many links.
    #[error("a block may link to {LINKS_MAX} others at most")]
    TooMany,
    /// The total size of the encoded links exceeds the limit.
    #[error("the links of a block may take {LINKS_BYTES_MAX} bytes at most")]
    TooLong,
    /// The total size of the encoded links exceeds even the higher limit of [`DagLinks::wide`].
    #[error("the links of a block may take {WIDE_LINKS_BYTES_MAX} bytes at most")]
    TooWide,
}

impl DagLinks {
    /// Collects the links of a block.
    ///
    /// Duplicate links are dropped, keeping the first occurrence.
    ///
    /// # Errors
    /// [`TooManyLinksError`] beyond [`LINKS_MAX`] or [`LINKS_BYTES_MAX`]. No further links are taken from `links` then.
    pub fn new(links: impl IntoIterator<Item = DagNodeId>) -> Result<Self, TooManyLinksError> {
        Self::collect(links, check_narrow)
    }

    /// Like [`new`](Self::new), with limits high enough for the links of any block of up to 4 MiB.
    ///
    /// # Errors
    /// [`TooManyLinksError::TooWide`] beyond [`WIDE_LINKS_BYTES_MAX`].
    pub fn wide(links: impl IntoIterator<Item = DagNodeId>) -> Result<Self, TooManyLinksError> {
        Self::collect(
            links,
            |_, bytes| if bytes > WIDE_LINKS_BYTES_MAX { Err(TooManyLinksError::TooWide) } else { Ok(()) },
        )
    }

    /// Whether the list exceeds the count or size limit of [`new`](Self::new).
    #[must_use]
    pub fn is_wide(&self) -> bool {
        check_narrow(self.0.len(), self.0.iter().map(encoded_bytes).sum()).is_err()
    }

    /// Collects the links without duplicates. After each link, calls `check` with the number of links so far and their
    /// encoded size.
    fn collect(
        links: impl IntoIterator<Item = DagNodeId>,
        check: impl Fn(usize, usize) -> Result<(), TooManyLinksError>,
    ) -> Result<Self, TooManyLinksError> {
        // `IndexSet` iterates in insertion order, so the random hasher doesn't make the result nondeterministic.
        let mut kept = IndexSet::<DagNodeId, RandomState>::default();
        let mut bytes = 0;
        for link in links {
            if !kept.insert(link) {
                continue;
            }
            bytes += encoded_bytes(&link);
            check(kept.len(), bytes)?;
        }
        Ok(Self(kept.into_iter().collect()))
    }

    /// All links.
    #[must_use]
    pub fn as_slice(&self) -> &[DagNodeId] {
        &self.0
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        encode(&self.as_slice())
    }

    /// Decodes a list that [`encode`](Self::encode) wrote to this replica's own table, and so doesn't check for
    /// duplicates.
    pub(crate) fn decode(record: &[u8]) -> Result<Self, DecodeRecordError> {
        let links: Vec<DagNodeId> = decode(record)?;
        if WIDE_LINKS_BYTES_MAX < links.iter().map(encoded_bytes).sum() {
            return Err(DecodeRecordError::BlockRefs);
        }
        Ok(Self(links.into()))
    }
}

impl Default for DagLinks {
    /// No links at all.
    fn default() -> Self {
        Self(Arc::new([]))
    }
}

const fn check_narrow(links: usize, bytes: usize) -> Result<(), TooManyLinksError> {
    if links > LINKS_MAX {
        Err(TooManyLinksError::TooMany)
    } else if bytes > LINKS_BYTES_MAX {
        Err(TooManyLinksError::TooLong)
    } else {
        Ok(())
    }
}

/// The encoded size of a link in a batch or a table: a length byte, the multihash, and the codec as a varint.
fn encoded_bytes(link: &DagNodeId) -> usize {
    let codec_bits = (u64::BITS - link.codec.0.leading_zeros()) as usize;
    let codec_bytes = if codec_bits == 0 { 1 } else { codec_bits.div_ceil(7) };
    1 + link.multihash.as_bytes().len() + codec_bytes
}

/// The maximum number of links per DAG node that every release, including old ones, can decode.
pub const LINKS_MAX: usize = 10_000;

/// The maximum encoded size in bytes of one DAG node's links that every release, including old ones, can decode.
pub(crate) const LINKS_BYTES_MAX: usize = 512 * 1024;

/// The maximum encoded size in bytes of one DAG node's links. Leaves enough space in a batch for the rest of the
/// command.
pub(crate) const WIDE_LINKS_BYTES_MAX: usize = (4 * 1024 - 64) * 1024;
