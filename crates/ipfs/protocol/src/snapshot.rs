//! The encoding of a snapshot's rows, each of which describes one block: a version, then the rows in sequence, without
//! a frame.
//!
//! ```text
//!  1 u8 | length of the multihash u8 | multihash | length of the block u32 LE | term u64 LE | index u64 LE | …
//!  2 u8 | length of the clients' tables u32 LE | these | rows as above …
//!  3 u8 | length of the clients' tables u32 LE | these | a row as above | length of its block refs u32 LE | block refs | …
//! ```
//!
//! Version 2 adds the sessions and imports of clients. Version 3 adds each row's block refs: the links of a block, and
//! the pins that hold the block. The client tables and the block refs are opaque bytes here.

use blockraft_blocks::Multihash;
use blockraft_types::{LogIndex, Position, Term};
use bytes::{Buf, Bytes};
use thiserror::Error;

/// The catalog record of one block in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotRow {
    /// The multihash of the block.
    pub multihash: Multihash,
    /// The length of the block in bytes.
    pub length: u32,
    /// The position of the log entry that created the block.
    pub created: Position,
    /// The block's links and the pins that protect it, in encoded form and less than 4 GiB; empty if it has neither.
    pub block_refs: Bytes,
}

/// Why a snapshot's catalog records can't be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeRowsError {
    /// This release doesn't support the format version.
    #[error("snapshot record version {found} is not supported; the newest supported version is {supported}")]
    Version {
        /// The format version found in the input; zero for empty input.
        found: u8,
        /// The newest snapshot format version that this release supports.
        supported: u8,
    },
    /// The client tables (sessions and imports) are truncated.
    #[error("the sessions and imports of a snapshot are truncated")]
    Clients,
    /// A row is truncated, or has an invalid multihash.
    #[error("catalog record {number} of a snapshot can't be decoded")]
    Row {
        /// The zero-based index of the catalog record that can't be decoded.
        number: usize,
    },
}

/// Encodes the snapshot rows. They are preceded by `clients`, the encoded tables of sessions and imports, which may be
/// empty and must be smaller than 4 GiB.
#[must_use]
pub fn encode_rows(rows: &[SnapshotRow], clients: &[u8]) -> Vec<u8> {
    let block_refs_bytes: usize = rows.iter().map(|row| row.block_refs.len()).sum();
    let rows_bytes = rows.len() * (ROW_BYTES_MAX + LENGTH_BYTES) + block_refs_bytes;
    let mut bytes = Vec::with_capacity(1 + LENGTH_BYTES + clients.len() + rows_bytes);
    let version = match block_refs_bytes {
        0 if clients.is_empty() => VERSION,
        0 => CLIENTS_VERSION,
        _ => BLOCK_REFS_VERSION,
    };
    bytes.push(version);
    if version != VERSION {
        put_with_length(&mut bytes, clients);
    }
    for SnapshotRow { multihash, length, created, block_refs } in rows {
        let name = multihash.as_bytes();
        bytes.push(u8::try_from(name.len()).expect("a multihash has at most 66 bytes"));
        bytes.extend_from_slice(name);
        bytes.extend_from_slice(&length.to_le_bytes());
        bytes.extend_from_slice(&created.term.0.to_le_bytes());
        bytes.extend_from_slice(&created.index.0.to_le_bytes());
        if version == BLOCK_REFS_VERSION {
            put_with_length(&mut bytes, block_refs);
        }
    }
    bytes
}

/// Decodes the snapshot rows, and returns them with the still encoded tables of sessions and imports.
///
/// Memory use is proportional to `bytes`, and the block refs are slices of `bytes`.
///
/// # Errors
/// Fails if `bytes` is malformed or has an unsupported version.
pub fn decode_rows(bytes: &Bytes) -> Result<(Vec<SnapshotRow>, Bytes), DecodeRowsError> {
    let version = bytes.first().copied().unwrap_or_default();
    let mut rest = match version {
        VERSION | CLIENTS_VERSION | BLOCK_REFS_VERSION => bytes.slice(1..),
        found => return Err(DecodeRowsError::Version { found, supported: BLOCK_REFS_VERSION }),
    };
    let clients = match version {
        VERSION => Bytes::new(),
        _ => take_with_length(&mut rest).ok_or(DecodeRowsError::Clients)?,
    };
    if version == CLIENTS_VERSION && clients.is_empty() {
        return Err(DecodeRowsError::Clients);
    }
    let mut rows = Vec::with_capacity(rest.len() / (ROW_BYTES_MAX + LENGTH_BYTES));
    while !rest.is_empty() {
        rows.push(take_row(&mut rest, version).ok_or(DecodeRowsError::Row { number: rows.len() })?);
    }
    Ok((rows, clients))
}

fn put_with_length(bytes: &mut Vec<u8>, part: &[u8]) {
    let length = u32::try_from(part.len()).expect("the caller's parts have less than 4 GiB");
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend_from_slice(part);
}

fn take_with_length(rest: &mut Bytes) -> Option<Bytes> {
    let length = u32::from_le_bytes(take(rest)?) as usize;
    (length <= rest.len()).then(|| rest.split_to(length))
}

fn take_row(rest: &mut Bytes, version: u8) -> Option<SnapshotRow> {
    let [name_bytes] = take(rest)?;
    let name = rest.get(..name_bytes.into())?;
    let multihash = Multihash::from_bytes(name).ok()?;
    rest.advance(name_bytes.into());
    let length = u32::from_le_bytes(take(rest)?);
    let term = Term(u64::from_le_bytes(take(rest)?));
    let index = LogIndex(u64::from_le_bytes(take(rest)?));
    let block_refs = if version == BLOCK_REFS_VERSION { take_with_length(rest)? } else { Bytes::new() };
    Some(SnapshotRow { multihash, length, created: Position { term, index }, block_refs })
}

fn take<const N: usize>(rest: &mut Bytes) -> Option<[u8; N]> {
    let taken = *rest.first_chunk::<N>()?;
    rest.advance(N);
    Some(taken)
}

/// The snapshot format version that contains only the blocks' catalog records.
const VERSION: u8 = 1;
/// The snapshot format version in which the clients' sessions and imports precede the blocks' catalog records.
const CLIENTS_VERSION: u8 = 2;
/// The snapshot format version in which each catalog record also has its block's links and pins. The clients' sessions
/// and imports, if any, precede the records.
const BLOCK_REFS_VERSION: u8 = 3;

/// The size of an encoded length field, in bytes.
const LENGTH_BYTES: usize = 4;

/// The maximum size in bytes of a block's encoded catalog record, without its links and pins: the multihash's length
/// byte, the longest multihash, the block length, a term and an index.
const ROW_BYTES_MAX: usize = 1 + 66 + 4 + 8 + 8;

#[cfg(test)]
mod tests;
