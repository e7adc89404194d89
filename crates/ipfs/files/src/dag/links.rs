//! Extracts the links from a block, according to its codec.

use std::collections::BTreeSet;

use blockraft_blocks::cid::ParseCidError;
use blockraft_blocks::{Cid, CidTarget, Codec};
use thiserror::Error;

use crate::dag::dag_pb::{DecodePbError, PbNode};
use crate::dag::foreign::{ParsedCid, UnsupportedHashCid};
use crate::dag::value::{DecodeValueError, EventReader, ValueEvent};
use crate::dag::{dag_cbor, dag_jose, dag_json};

/// The limits for the links of one block. Repeated links count once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinksLimits {
    /// The maximum number of links.
    pub links_max: usize,
    /// The maximum encoded size of all links, in bytes.
    pub bytes_max: usize,
}

/// Why the links of a block can't be read.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ReadLinksError {
    /// The codec is unknown, so its links can't be found.
    #[error("a block of codec {codec} can't be pinned recursively: its links are unknown; pin the block directly")]
    UnknownCodec {
        /// The codec.
        codec: Codec,
    },
    /// Not a dag-pb node.
    #[error("the block is not valid dag-pb")]
    DagPb(#[source] DecodePbError),
    /// Not a dag-cbor value.
    #[error("the block is not valid dag-cbor")]
    DagCbor(#[source] DecodeValueError),
    /// Not a dag-json value.
    #[error("the block is not valid dag-json")]
    DagJson(#[source] DecodeValueError),
    /// A link's CID has an unsupported hash function, so its target can't be verified or stored.
    #[error("the block links to {cid}, which can't be verified here; pin the block directly")]
    Foreign {
        /// The linked block.
        cid: UnsupportedHashCid,
        /// The cause.
        source: ParseCidError,
    },
    /// More links than allowed.
    #[error("the block links to more than {links_max} others")]
    TooMany {
        /// The maximum number of links allowed in one block.
        links_max: usize,
    },
    /// The encoded links take more bytes than allowed.
    #[error("the CIDs of the linked blocks take more than {bytes_max} bytes")]
    TooLong {
        /// The maximum encoded size of one block's links, in bytes.
        bytes_max: usize,
    },
    /// A dag-jose block that isn't a dag-cbor value.
    #[error("the block is not valid dag-jose")]
    DagJose(#[source] DecodeValueError),
}

/// Reads all links of a block, in the order of the block, repeated ones included.
///
/// Blocks of codec raw, cbor and json have no links. In dag-cbor and dag-json blocks, links are read where a value may
/// stand, and non-canonical encodings are accepted as [`dag_cbor`] describes. Repeated map keys aren't detected, and
/// text needn't be valid UTF-8. A dag-jose block is read as dag-cbor, and also links to its payload if that is a CID.
///
/// ```
/// use blockraft_blocks::Codec;
/// use blockraft_files::dag::links::{LinksLimits, links};
///
/// let block = br#"{"photo": {"/": "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e"}}"#;
/// let photo = "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e".parse()?;
/// assert_eq!(links(Codec::DAG_JSON, block, LinksLimits::default())?, [photo]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
///
/// [`ReadLinksError`] for an unknown codec, bytes that aren't of the codec, and links over the limits.
pub fn links(codec: Codec, bytes: &[u8], limits: LinksLimits) -> Result<Vec<Cid>, ReadLinksError> {
    let mut found = LinkCollector { links: Vec::new(), seen: BTreeSet::new(), bytes: 0, limits };
    match codec {
        Codec::RAW | Codec::CBOR | Codec::JSON => {}
        Codec::DAG_PB => {
            for link in PbNode::decode(bytes).map_err(ReadLinksError::DagPb)?.links {
                found.push(link.cid)?;
            }
        }
        Codec::DAG_CBOR => found.push_all(dag_cbor::CborReader::of_links(bytes), ReadLinksError::DagCbor)?,
        Codec::DAG_JSON => found.push_all(dag_json::JsonReader::of_links(bytes), ReadLinksError::DagJson)?,
        dag_jose::CODEC => found.push_all(dag_jose::LinkReader::new(bytes), ReadLinksError::DagJose)?,
        codec => return Err(ReadLinksError::UnknownCodec { codec }),
    }
    Ok(found.links)
}

/// Recursively replaces each identity CID by the links in its inline block, so that only CIDs of stored blocks remain.
/// Preserves the order.
///
/// # Errors
///
/// [`ReadLinksError`] for an identity CID whose links can't be read, as for a stored block with the same bytes.
pub fn stored(mut cids: Vec<Cid>, limits: LinksLimits) -> Result<Vec<Cid>, ReadLinksError> {
    let mut found = Vec::new();
    cids.reverse();
    // This loop ends although it adds to `cids`: it replaces an identity CID by the links inside it, which are together
    // shorter than that CID.
    while let Some(cid) = cids.pop() {
        match cid.target() {
            CidTarget::Stored(_) => found.push(cid),
            CidTarget::Inline(inside) => cids.extend(links(cid.codec(), inside, limits)?.into_iter().rev()),
        }
    }
    Ok(found)
}

struct LinkCollector {
    links: Vec<Cid>,
    seen: BTreeSet<(Codec, CidTarget)>,
    bytes: usize,
    limits: LinksLimits,
}

impl LinkCollector {
    fn push_all<'a>(
        &mut self,
        mut events: impl EventReader<'a>,
        invalid: fn(DecodeValueError) -> ReadLinksError,
    ) -> Result<(), ReadLinksError> {
        while let Some(event) = events.next_event().map_err(invalid)? {
            match event {
                ValueEvent::Link(ParsedCid::Known(cid)) => self.push(cid)?,
                ValueEvent::Link(ParsedCid::Foreign { cid, refusal }) => {
                    return Err(ReadLinksError::Foreign { cid, source: refusal });
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn push(&mut self, cid: Cid) -> Result<(), ReadLinksError> {
        if self.seen.insert((cid.codec(), cid.target().clone())) {
            let LinksLimits { links_max, bytes_max } = self.limits;
            self.bytes += name_bytes(&cid);
            if self.seen.len() > links_max {
                return Err(ReadLinksError::TooMany { links_max });
            }
            if self.bytes > bytes_max {
                return Err(ReadLinksError::TooLong { bytes_max });
            }
        }
        self.links.push(cid);
        Ok(())
    }
}

/// Returns the encoded size of a link in a catalog record: a length byte, the codec as a varint, and the multihash or
/// the inline bytes.
fn name_bytes(cid: &Cid) -> usize {
    let target = match cid.target() {
        CidTarget::Stored(multihash) => multihash.as_bytes().len(),
        CidTarget::Inline(bytes) => bytes.len(),
    };
    1 + unsigned_varint::encode::u64(cid.codec().0, &mut unsigned_varint::encode::u64_buffer()).len() + target
}

impl LinksLimits {
    /// No limits, apart from what fits in the block.
    pub const NONE: Self = Self { links_max: usize::MAX, bytes_max: usize::MAX };

    /// The limits for the links that a cluster records per block: enough for any block of up to 4 MiB.
    pub const WIDE: Self = Self { links_max: 1 << 20, bytes_max: (4 * 1024 - 64) * 1024 };
}

impl Default for LinksLimits {
    /// Allows a block 10,000 links with an encoded size of 512 KiB in total.
    fn default() -> Self {
        Self { links_max: 10_000, bytes_max: 512 * 1024 }
    }
}
