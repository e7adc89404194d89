//! The wire format of Bitswap messages.

use blockraft_blocks::cid::CidVersion;
use blockraft_blocks::{Cid, HashCode};
use bytes::{Buf, Bytes};
use prost::Message as _;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, encode_varint, skip_field};

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct BitswapMessage {
    #[prost(message, optional, tag = "1")]
    pub(crate) wantlist: Option<Wantlist>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) blocks: Vec<BlockPayload>,
    #[prost(message, repeated, tag = "4")]
    pub(crate) presences: Vec<BlockPresence>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Wantlist {
    #[prost(message, repeated, tag = "1")]
    pub(crate) entries: Vec<WantlistEntry>,
    /// Whether this is the sender's full wantlist, which replaces all its earlier wants, rather than an update.
    #[prost(bool, tag = "2")]
    pub(crate) is_full: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct WantlistEntry {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) cid: Bytes,
    #[prost(int32, tag = "2")]
    pub(crate) priority: i32,
    #[prost(bool, tag = "3")]
    pub(crate) cancels: bool,
    /// The want type, an enum in the specification: 0 (`false`) asks for the block, and 1 (`true`) only whether the
    /// peer has it.
    #[prost(bool, tag = "4")]
    pub(crate) wants_presence: bool,
    #[prost(bool, tag = "5")]
    pub(crate) wants_absence: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct BlockPayload {
    /// Version, codec, hash function and digest length of the CID.
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) prefix: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) data: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct BlockPresence {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) cid: Bytes,
    /// The presence type, an enum in the specification: 0 (`false`) is HAVE, and 1 (`true`) is DONT_HAVE.
    #[prost(bool, tag = "2")]
    pub(crate) is_absent: bool,
}

impl BitswapMessage {
    /// Encodes the message with its length prefix.
    pub(crate) fn frame(&self) -> Vec<u8> {
        self.encode_length_delimited_to_vec()
    }

    /// Decodes a message, keeping at most [`ITEMS_MAX`] wants, blocks and presences each. The derived decoder has no
    /// such limit, and would allocate tens of bytes for each item of two bytes.
    pub(crate) fn read(bytes: Bytes) -> Option<Self> {
        let mut message = Self::default();
        fields(bytes, |tag, field| match (tag, field) {
            (1, ProtobufField::Bytes(list)) => {
                let wantlist = message.wantlist.get_or_insert_default();
                fields(list, |tag, field| match (tag, field) {
                    (1, ProtobufField::Bytes(entry)) => push(&mut wantlist.entries, entry),
                    (2, ProtobufField::Number(number)) => {
                        wantlist.is_full = number != 0;
                        Some(())
                    }
                    _ => Some(()),
                })
            }
            (3, ProtobufField::Bytes(payload)) => push(&mut message.blocks, payload),
            (4, ProtobufField::Bytes(presence)) => push(&mut message.presences, presence),
            _ => Some(()),
        })?;
        Some(message)
    }
}

impl BlockPayload {
    /// Builds the payload that sends `data` with the prefix of the requested `cid`; `None` for an identity CID.
    pub(crate) fn of(cid: &Cid, data: Bytes) -> Option<Self> {
        let name = cid.multihash()?;
        let mut prefix = Vec::new();
        let version = u64::from(cid.version() != CidVersion::V0);
        for number in [version, cid.codec().0, name.hash_code().code(), name.digest().len() as u64] {
            encode_varint(number, &mut prefix);
        }
        Some(Self { prefix: prefix.into(), data })
    }

    /// Returns the hash function that the CID prefix specifies.
    pub(crate) fn hash_code(&self) -> Option<HashCode> {
        let mut prefix = self.prefix.clone();
        let [_version, _codec, code] = [(); 3].map(|()| decode_varint(&mut prefix));
        code.ok()?.try_into().ok()
    }
}

enum ProtobufField {
    Number(u64),
    Bytes(Bytes),
}

fn fields(mut bytes: Bytes, mut take: impl FnMut(u32, ProtobufField) -> Option<()>) -> Option<()> {
    while bytes.has_remaining() {
        match decode_key(&mut bytes).ok()? {
            (tag, WireType::Varint) => take(tag, ProtobufField::Number(decode_varint(&mut bytes).ok()?))?,
            (tag, WireType::LengthDelimited) => {
                let length = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
                take(tag, ProtobufField::Bytes((length <= bytes.len()).then(|| bytes.split_to(length))?))?;
            }
            (tag, other) => skip_field(other, tag, &mut bytes, DecodeContext::default()).ok()?,
        }
    }
    Some(())
}

fn push<T: prost::Message + Default>(items: &mut Vec<T>, bytes: Bytes) -> Option<()> {
    if items.len() < ITEMS_MAX {
        items.push(T::decode(bytes).ok()?);
    }
    Some(())
}

/// The message size limit of the Bitswap specification.
pub(crate) const MESSAGE_BYTES_MAX: usize = 4 << 20;

/// The maximum size of a block that fits into one message together with its CID prefix.
pub(crate) const BLOCK_BYTES_MAX: usize = MESSAGE_BYTES_MAX - 64;

pub(crate) const ITEMS_MAX: usize = 4_096;
