//! UnixFS metadata: the protobuf message in the data field of a dag-pb node.

use bytes::Bytes;
use thiserror::Error;

use crate::dag::dag_pb::begin_leaf;
use crate::dag::protobuf::{
    FieldReader, FieldValue, ProtobufField, WireError, push_bytes_field, push_bytes_header, push_varint,
    push_varint_field,
};

/// The message of UnixFS: kind, bytes and sizes of a file, or the parameters of a sharded directory.
///
/// ```
/// use blockraft_files::dag::unixfs::{UnixFs, UnixFsKind};
///
/// let message = UnixFs { data: Some("../target".into()), ..UnixFs::new(UnixFsKind::Symlink) };
/// assert_eq!(UnixFs::decode(&message.encode().into()), Ok(message));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnixFs {
    /// The kind of node.
    pub kind: UnixFsKind,
    /// Bytes of a file, target of a symlink, or bit field of a shard.
    pub data: Option<Bytes>,
    /// The number of file bytes in this node and its descendants.
    pub file_size: Option<u64>,
    /// The number of file bytes under each link, in link order.
    pub block_sizes: Vec<u64>,
    /// Hash function of a sharded directory, as a multicodec number.
    pub hash_type: Option<u64>,
    /// The number of buckets in a HAMT shard.
    pub fanout: Option<u64>,
    /// POSIX permissions in the lower 12 bits.
    pub mode: Option<u32>,
    /// Time of the last change.
    pub modified: Option<UnixFsTime>,
}

/// The kind of a UnixFS node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum UnixFsKind {
    /// A leaf of a file, in old files.
    Raw,
    /// A directory in a single block.
    Directory,
    /// A file, or a part of a file.
    File,
    /// A legacy node that attaches a MIME type to a file; no longer used.
    Metadata,
    /// A symbolic link.
    Symlink,
    /// A directory, or a part of a directory, in many blocks.
    HamtShard,
}

/// A UnixFS timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UnixFsTime {
    /// Seconds since 1970, negative before.
    pub seconds: i64,
    /// Nanoseconds after `seconds`, below 10^9.
    pub nanoseconds: u32,
}

/// Why data isn't a UnixFS message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeUnixFsError {
    /// The data isn't a valid protobuf message.
    #[error("byte {offset}: not a valid UnixFS message")]
    Malformed {
        /// The byte offset of the error in the UnixFS message.
        offset: usize,
    },
    /// A known field has the wrong wire type.
    #[error("byte {offset}: UnixFS field {number} has the wrong wire type")]
    FieldType {
        /// The byte offset of the field in the UnixFS message.
        offset: usize,
        /// The field's number.
        number: u64,
    },
    /// A message without a kind.
    #[error("the UnixFS message has no Type field")]
    NoKind,
    /// A kind outside of the specification.
    #[error("unknown UnixFS type {number}")]
    UnknownKind {
        /// The kind's number.
        number: u64,
    },
}

impl UnixFs {
    /// Creates a message of `kind`, with no other field set.
    #[must_use]
    pub const fn new(kind: UnixFsKind) -> Self {
        Self {
            kind,
            data: None,
            file_size: None,
            block_sizes: Vec::new(),
            hash_type: None,
            fanout: None,
            mode: None,
            modified: None,
        }
    }

    /// Reads a message; `data` shares the memory of `bytes`.
    ///
    /// As lenient as protobuf, hence as kubo: any order, unknown fields skipped, the last of repeated fields taken.
    ///
    /// # Errors
    ///
    /// [`DecodeUnixFsError`] for the first error.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeUnixFsError> {
        let mut message = Self::new(UnixFsKind::Raw);
        let mut kind = None;
        let mut fields = FieldReader::new(bytes, 0);
        while let Some(ProtobufField { number, value, offset }) = fields.next()? {
            match (number, value) {
                (KIND, FieldValue::Varint(number)) => kind = Some(number),
                (DATA, FieldValue::Bytes { bytes: data, .. }) => message.data = Some(bytes.slice_ref(data)),
                (FILE_SIZE, FieldValue::Varint(size)) => message.file_size = Some(size),
                (BLOCK_SIZES, FieldValue::Varint(size)) => message.block_sizes.push(size),
                (BLOCK_SIZES, FieldValue::Bytes { bytes: packed, offset }) => {
                    let mut packed = FieldReader::new(packed, offset);
                    while !packed.is_at_end() {
                        message.block_sizes.push(packed.varint()?);
                    }
                }
                (HASH_TYPE, FieldValue::Varint(hash)) => message.hash_type = Some(hash),
                (FANOUT, FieldValue::Varint(fanout)) => message.fanout = Some(fanout),
                // Truncate a larger value to the field's 32 bits, as protobuf specifies.
                (MODE, FieldValue::Varint(mode)) => message.mode = Some(mode as u32),
                (MODIFIED, FieldValue::Bytes { bytes, offset }) => message.modified = decode_time(bytes, offset)?,
                (KIND..=MODIFIED, _) => return Err(DecodeUnixFsError::FieldType { offset, number }),
                _ => {}
            }
        }
        message.kind = UnixFsKind::from_number(kind.ok_or(DecodeUnixFsError::NoKind)?)?;
        Ok(message)
    }

    /// Encodes the message as Kubo does: in field number order, with repeated fields unpacked.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let data_bytes = self.data.as_ref().map_or(0, Bytes::len);
        let mut bytes = Vec::with_capacity(data_bytes + 5 * self.block_sizes.len() + 32);
        self.encode_into(&mut bytes);
        bytes
    }

    /// The bytes of a dag-pb node with this message and no links. The data is copied only once.
    pub(crate) fn encode_as_leaf(&self) -> Vec<u8> {
        let mut without_data = Self { data: None, ..self.clone() }.encode();
        if let Some(data) = &self.data {
            push_bytes_header(&mut without_data, DATA, data.len());
        }
        let mut node = begin_leaf(without_data.len() + self.data.as_ref().map_or(0, Bytes::len));
        self.encode_into(&mut node);
        node
    }

    fn encode_into(&self, bytes: &mut Vec<u8>) {
        push_varint_field(bytes, KIND, self.kind.number());
        if let Some(data) = &self.data {
            push_bytes_field(bytes, DATA, data);
        }
        if let Some(size) = self.file_size {
            push_varint_field(bytes, FILE_SIZE, size);
        }
        for size in &self.block_sizes {
            push_varint_field(bytes, BLOCK_SIZES, *size);
        }
        if let Some(hash) = self.hash_type {
            push_varint_field(bytes, HASH_TYPE, hash);
        }
        if let Some(fanout) = self.fanout {
            push_varint_field(bytes, FANOUT, fanout);
        }
        if let Some(mode) = self.mode {
            push_varint_field(bytes, MODE, u64::from(mode));
        }
        if let Some(UnixFsTime { seconds, nanoseconds }) = self.modified {
            let mut time = Vec::with_capacity(16);
            push_varint_field(&mut time, SECONDS, seconds.cast_unsigned());
            if nanoseconds != 0 {
                push_varint(&mut time, NANOSECONDS << 3 | 5);
                time.extend_from_slice(&nanoseconds.to_le_bytes());
            }
            push_bytes_field(bytes, MODIFIED, &time);
        }
    }
}

/// Reads a time. A time without seconds, or with invalid nanoseconds, counts as absent, as in kubo.
fn decode_time(bytes: &[u8], offset: usize) -> Result<Option<UnixFsTime>, DecodeUnixFsError> {
    let mut seconds = None;
    let mut nanoseconds = None;
    let mut fields = FieldReader::new(bytes, offset);
    while let Some(ProtobufField { number, value, offset }) = fields.next()? {
        match (number, value) {
            (SECONDS, FieldValue::Varint(number)) => seconds = Some(number.cast_signed()),
            (NANOSECONDS, FieldValue::Fixed32(number)) => nanoseconds = Some(u32::from_le_bytes(number)),
            (SECONDS | NANOSECONDS, _) => return Err(DecodeUnixFsError::FieldType { offset, number }),
            _ => {}
        }
    }
    // Nanoseconds must be below one second. The specification also forbids encoding them as an explicit zero.
    let is_valid = nanoseconds.is_none_or(|nanoseconds| (1..1_000_000_000).contains(&nanoseconds));
    let time = seconds.map(|seconds| UnixFsTime { seconds, nanoseconds: nanoseconds.unwrap_or(0) });
    Ok(time.filter(|_| is_valid))
}

impl UnixFsKind {
    const fn number(self) -> u64 {
        match self {
            Self::Raw => 0,
            Self::Directory => 1,
            Self::File => 2,
            Self::Metadata => 3,
            Self::Symlink => 4,
            Self::HamtShard => 5,
        }
    }

    const fn from_number(number: u64) -> Result<Self, DecodeUnixFsError> {
        match number {
            0 => Ok(Self::Raw),
            1 => Ok(Self::Directory),
            2 => Ok(Self::File),
            3 => Ok(Self::Metadata),
            4 => Ok(Self::Symlink),
            5 => Ok(Self::HamtShard),
            _ => Err(DecodeUnixFsError::UnknownKind { number }),
        }
    }
}

impl From<WireError> for DecodeUnixFsError {
    fn from(error: WireError) -> Self {
        match error {
            WireError::CutOff { offset } | WireError::Varint { offset } | WireError::WireType { offset, .. } => {
                Self::Malformed { offset }
            }
        }
    }
}

// Field numbers of the message `Data`.
const KIND: u64 = 1;
const DATA: u64 = 2;
const FILE_SIZE: u64 = 3;
const BLOCK_SIZES: u64 = 4;
const HASH_TYPE: u64 = 5;
const FANOUT: u64 = 6;
const MODE: u64 = 7;
const MODIFIED: u64 = 8;

// Field numbers of the message `UnixTime`.
const SECONDS: u64 = 1;
const NANOSECONDS: u64 = 2;
