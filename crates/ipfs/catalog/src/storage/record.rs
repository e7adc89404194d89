//! The encoding of a record: a version byte, the value, and no further bytes.

use core::convert::Infallible;

use blockraft_blocks::multihash::ParseMultihashError;
use postcard::{DeserializerError, UnexpectedEnd};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use blockraft_table::table::ReadError;

/// Why a value in the table can't be decoded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeRecordError {
    /// The record is empty: even the version is missing.
    #[error("a catalog record is empty")]
    Empty,
    /// The record has a format version that this release doesn't support.
    #[error("version {found} of the catalog's records is not supported, only version {supported} is")]
    Version {
        /// The format version of the stored record.
        found: u8,
        /// The version that this release reads.
        supported: u8,
    },
    /// The record's value can't be deserialized.
    #[error("reading a record of the catalog")]
    Malformed {
        /// The error from the postcard deserializer.
        #[source]
        source: DeserializerError<UnexpectedEnd, Infallible>,
    },
    /// The record has trailing bytes after its value.
    #[error("{bytes} trailing bytes after a catalog record")]
    Trailing {
        /// The number of bytes left over after the record's value.
        bytes: usize,
    },
    /// The key of a block's record does not end in a valid multihash.
    #[error("a key in the catalog's table is not a valid multihash")]
    Key {
        /// The reason.
        #[source]
        source: ParseMultihashError,
    },
    /// The record of a block's links and pins contradicts itself.
    #[error("corrupt link or pin record")]
    BlockRefs,
    /// The table contains more than the maximum number of open imports, or the key of an import is malformed.
    #[error("corrupt import record")]
    Import,
    /// The record of a gradual pin contradicts itself, or its key is malformed.
    #[error("corrupt incremental pin record")]
    Pin,
    /// The record of a session contradicts itself, or its key is malformed.
    #[error("corrupt session record")]
    Session,
    /// A tiered storage record is inconsistent, or its key is malformed.
    #[error("corrupt bucket record")]
    Bucket,
}

/// Why records couldn't be loaded from a table.
#[derive(Debug)]
pub(crate) enum LoadError {
    Table(ReadError),
    Record(DecodeRecordError),
}

pub(crate) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    encode_as(RECORD_VERSION, value)
}

pub(crate) fn encode_as<T: Serialize>(version: u8, value: &T) -> Vec<u8> {
    let mut record = Vec::with_capacity(USUAL_BYTES);
    record.push(version);
    postcard::to_extend(value, &mut record).expect("postcard can serialize any record");
    record
}

pub(crate) fn decode<'de, T: Deserialize<'de>>(record: &'de [u8]) -> Result<T, DecodeRecordError> {
    decode_as(RECORD_VERSION, record)
}

pub(crate) fn decode_as<'de, T: Deserialize<'de>>(supported: u8, record: &'de [u8]) -> Result<T, DecodeRecordError> {
    let (&version, rest) = record.split_first().ok_or(DecodeRecordError::Empty)?;
    if version != supported {
        return Err(DecodeRecordError::Version { found: version, supported });
    }
    let (value, rest) = postcard::take_from_bytes(rest).map_err(|source| DecodeRecordError::Malformed { source })?;
    match rest.len() {
        0 => Ok(value),
        bytes => Err(DecodeRecordError::Trailing { bytes }),
    }
}

const RECORD_VERSION: u8 = 1;

/// The initial buffer size for encoding a record: enough for a `BlockRecord` or a `DagNodeHoldRecord`, the most
/// frequent kinds.
const USUAL_BYTES: usize = 64;
