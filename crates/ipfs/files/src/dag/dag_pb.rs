//! The dag-pb codec: nodes with named links and data, in the only byte form allowed by the specification.

use blockraft_blocks::Cid;
use blockraft_blocks::cid::ParseCidError;
use bytes::Bytes;
use thiserror::Error;

use crate::dag::protobuf::{
    FieldReader, FieldValue, ProtobufField, WireError, push_bytes_field, push_bytes_header, push_varint_field,
};

/// A dag-pb node: links, and opaque data for a higher-level format such as UnixFS.
///
/// ```
/// use blockraft_files::dag::dag_pb::{PbLink, PbNode};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let cid = "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e".parse()?;
/// let link = PbLink { name: Some("hello.txt".into()), cid, size: Some(11) };
/// let node = PbNode { links: vec![link], data: None };
/// assert_eq!(PbNode::decode(&node.encode())?, node);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PbNode {
    /// The links, in encoded order.
    pub links: Vec<PbLink>,
    /// The data. Absent and empty data have different bytes, hence different CIDs.
    pub data: Option<Bytes>,
}

/// A link of a [`PbNode`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PbLink {
    /// The name, usually UTF-8. Absent and empty names have different bytes.
    pub name: Option<Bytes>,
    /// The target.
    pub cid: Cid,
    /// The declared size in bytes of the target and all its descendants (`Tsize`). It is unverified, so readers must
    /// not rely on it.
    pub size: Option<u64>,
}

/// Why bytes aren't a valid dag-pb node.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodePbError {
    /// A field extends past the end of the message.
    #[error("byte {offset}: dag-pb field longer than its message")]
    CutOff {
        /// Offset of the truncated field.
        offset: usize,
    },
    /// A number above 64 bits.
    #[error("byte {offset}: dag-pb varint exceeds 64 bits")]
    Varint {
        /// Offset of the number.
        offset: usize,
    },
    /// A field outside of the schema, or with another wire type.
    #[error("byte {offset}: field unknown to dag-pb")]
    UnknownField {
        /// Offset of the field.
        offset: usize,
    },
    /// A field is repeated, or is in the wrong order.
    #[error("byte {offset}: dag-pb field repeated or out of order")]
    Order {
        /// Offset of the field.
        offset: usize,
    },
    /// A link without a CID.
    #[error("byte {offset}: dag-pb link without a CID")]
    NoCid {
        /// Offset of the link.
        offset: usize,
    },
    /// A link's CID is invalid or unsupported.
    #[error("byte {offset}: invalid or unsupported CID in a dag-pb link")]
    Cid {
        /// Offset of the CID.
        offset: usize,
        /// The reason.
        source: ParseCidError,
    },
}

impl PbNode {
    /// Reads a node, with a copy of the bytes. [`decode_shared`](Self::decode_shared) needs no copy.
    ///
    /// Links stay in encoded order. Data in front of the links is accepted: IPFS has old blocks in that order.
    ///
    /// # Errors
    ///
    /// [`DecodePbError`] with the offset of the first error.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodePbError> {
        Self::decode_shared(&Bytes::copy_from_slice(bytes))
    }

    /// Reads a node. Names and data share the memory of `bytes`.
    ///
    /// # Errors
    ///
    /// [`DecodePbError`] with the offset of the first error.
    pub fn decode_shared(bytes: &Bytes) -> Result<Self, DecodePbError> {
        let mut links = Vec::new();
        let data = visit_links(bytes, |link| links.push(link.shared(bytes)))?;
        Ok(Self { links, data: data.map(|data| bytes.slice_ref(data)) })
    }

    /// Encodes the node canonically: the links, stably sorted by the bytes of their names, and then the data.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut links: Vec<&PbLink> = self.links.iter().collect();
        links.sort_by_key(|link| link.name.as_deref().unwrap_or_default());
        let data_bytes = self.data.as_ref().map_or(0, Bytes::len);
        let mut writer = NodeWriter::with_capacity(data_bytes + USUAL_LINK_BYTES * links.len() + 8);
        for link in links {
            writer.push(&link.cid.to_bytes(), link.name.as_deref(), link.size);
        }
        writer.finish(self.data.as_deref())
    }
}

/// Encodes a node whose links come in canonical order.
pub(crate) struct NodeWriter {
    bytes: Vec<u8>,
    link: Vec<u8>,
}

impl NodeWriter {
    pub(crate) fn with_capacity(bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes), link: Vec::with_capacity(USUAL_LINK_BYTES) }
    }

    pub(crate) fn push(&mut self, cid: &[u8], name: Option<&[u8]>, size: Option<u64>) {
        self.link.clear();
        push_bytes_field(&mut self.link, LINK_HASH, cid);
        if let Some(name) = name {
            push_bytes_field(&mut self.link, LINK_NAME, name);
        }
        if let Some(size) = size {
            push_varint_field(&mut self.link, LINK_SIZE, size);
        }
        push_bytes_field(&mut self.bytes, LINKS, &self.link);
    }

    pub(crate) fn finish(mut self, data: Option<&[u8]>) -> Vec<u8> {
        if let Some(data) = data {
            push_bytes_field(&mut self.bytes, DATA, data);
        }
        self.bytes
    }
}

/// Starts encoding a node without links: writes the data field's header, and reserves capacity for the `data_bytes`
/// that the caller must append.
pub(crate) fn begin_leaf(data_bytes: usize) -> Vec<u8> {
    let mut node = Vec::with_capacity(data_bytes + 8);
    push_bytes_header(&mut node, DATA, data_bytes);
    node
}

/// A validated link that borrows from its node's encoded bytes.
pub(crate) struct LinkRef<'a> {
    pub(crate) name: Option<&'a [u8]>,
    pub(crate) size: Option<u64>,
    pub(crate) cid_bytes: &'a [u8],
    cid: Cid,
}

impl LinkRef<'_> {
    /// Converts to a link that shares the memory of `node`, which must be the bytes that the link was read from.
    pub(crate) fn shared(self, node: &Bytes) -> PbLink {
        PbLink { name: self.name.map(|name| node.slice_ref(name)), cid: self.cid, size: self.size }
    }
}

/// Checks a node and visits its links, without collecting them. Returns the data.
pub(crate) fn visit_links<'a>(
    bytes: &'a [u8],
    mut visit: impl FnMut(LinkRef<'a>),
) -> Result<Option<&'a [u8]>, DecodePbError> {
    let mut fields = FieldReader::new(bytes, 0);
    let mut data = None;
    let mut has_links = false;
    let mut links_ended = false;
    while let Some(ProtobufField { number, value, offset }) = fields.next()? {
        match (number, value) {
            (LINKS, FieldValue::Bytes { bytes: link, offset: inner }) if !links_ended => {
                has_links = true;
                visit(decode_link(link, inner)?);
            }
            (DATA, FieldValue::Bytes { bytes, .. }) if data.is_none() => {
                data = Some(bytes);
                links_ended = has_links;
            }
            (LINKS | DATA, FieldValue::Bytes { .. }) => return Err(DecodePbError::Order { offset }),
            _ => return Err(DecodePbError::UnknownField { offset }),
        }
    }
    Ok(data)
}

/// Returns a node's data field, without validating the rest of the node.
pub(crate) fn peek_data(node: &Bytes) -> Option<Bytes> {
    let mut fields = FieldReader::new(node, 0);
    loop {
        if let ProtobufField { number: DATA, value: FieldValue::Bytes { bytes, .. }, .. } = fields.next().ok()?? {
            return Some(node.slice_ref(bytes));
        }
    }
}

#[inline]
fn decode_link(link: &[u8], link_offset: usize) -> Result<LinkRef<'_>, DecodePbError> {
    let mut cid = None;
    let mut name = None;
    let mut size = None;
    let mut fields = FieldReader::new(link, link_offset);
    let mut last = 0;
    while let Some(ProtobufField { number, value, offset }) = fields.next()? {
        match (number, value) {
            (LINK_HASH | LINK_NAME | LINK_SIZE, _) if number <= last => return Err(DecodePbError::Order { offset }),
            (LINK_HASH, FieldValue::Bytes { bytes, offset }) => {
                cid = Some((Cid::from_bytes(bytes).map_err(|source| DecodePbError::Cid { offset, source })?, bytes));
            }
            (LINK_NAME, FieldValue::Bytes { bytes, .. }) => name = Some(bytes),
            (LINK_SIZE, FieldValue::Varint(bytes)) => size = Some(bytes),
            _ => return Err(DecodePbError::UnknownField { offset }),
        }
        last = number;
    }
    let (cid, cid_bytes) = cid.ok_or(DecodePbError::NoCid { offset: link_offset })?;
    Ok(LinkRef { name, size, cid_bytes, cid })
}

impl From<WireError> for DecodePbError {
    fn from(error: WireError) -> Self {
        match error {
            WireError::CutOff { offset } => Self::CutOff { offset },
            WireError::Varint { offset } => Self::Varint { offset },
            WireError::WireType { offset, .. } => Self::UnknownField { offset },
        }
    }
}

// Field numbers of PBNode.
const DATA: u64 = 1;
const LINKS: u64 = 2;

// Field numbers of PBLink.
const LINK_HASH: u64 = 1;
const LINK_NAME: u64 = 2;
const LINK_SIZE: u64 = 3;

/// The typical size of an encoded link in bytes: a sha2-256 CIDv1, an empty name and a size.
const USUAL_LINK_BYTES: usize = 48;
