//! The encoding of high-water marks, for the file that passes them to the next run of the process.
//!
//! The format: magic, version, the number of members, 48 bytes per member, and a CRC32C of all preceding bytes. Numbers
//! are little-endian.

use blockraft_types::{Incarnation, LogIndex, NodeId, Term};
use thiserror::Error;

use crate::high_water::{HighWaterMark, HighWaterMarks};

/// Why high-water marks can't be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeHighWaterError {
    /// The bytes were only partly written, or were corrupted later.
    #[error("the high-water marks are incomplete or damaged")]
    Damaged,
    /// A later release wrote the bytes.
    #[error("the high-water marks have format version {found}, and this release reads version {VERSION}")]
    Newer {
        /// The version of the encoding.
        found: u32,
    },
}

impl HighWaterMarks {
    /// Encodes the marks, in less than a kilobyte.
    ///
    /// Write the bytes whenever they change: a crash loses the changes since the last write.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend(VERSION.to_le_bytes());
        // The count fits a `u32`, since a membership has at most `Membership::MEMBERS_MAX` members.
        bytes.extend((self.seen.len() as u32).to_le_bytes());
        for (node, (incarnation, past)) in &self.seen {
            bytes.extend(node.0.to_le_bytes());
            bytes.extend(incarnation.as_bytes());
            bytes.extend(past.term.0.to_le_bytes());
            bytes.extend(past.voted_for.unwrap_or(NOBODY).0.to_le_bytes());
            bytes.extend(past.index.0.to_le_bytes());
        }
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    /// Decodes the output of [`encode`](Self::encode).
    ///
    /// # Errors
    /// See [`DecodeHighWaterError`]. A node may start with empty marks instead: it then remembers nothing about its
    /// peers, as after a long absence.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeHighWaterError> {
        let damaged = DecodeHighWaterError::Damaged;
        let (bytes, crc) = bytes.split_last_chunk::<4>().ok_or(damaged)?;
        if crc32c::crc32c(bytes) != u32::from_le_bytes(*crc) {
            return Err(damaged);
        }
        let rest = bytes.strip_prefix(&MAGIC).ok_or(damaged)?;
        let (version, rest) = rest.split_first_chunk().ok_or(damaged)?;
        match u32::from_le_bytes(*version) {
            VERSION => {}
            found => return Err(DecodeHighWaterError::Newer { found }),
        }
        let (count, rest) = rest.split_first_chunk().ok_or(damaged)?;
        let (members, []) = rest.as_chunks::<MEMBER_BYTES>() else { return Err(damaged) };
        if members.len() != u32::from_le_bytes(*count) as usize {
            return Err(damaged);
        }
        let seen = members.iter().map(|member| read(member).ok_or(damaged)).collect::<Result<_, _>>()?;
        Ok(Self { seen })
    }
}

fn read(member: &[u8; MEMBER_BYTES]) -> Option<(NodeId, (Incarnation, HighWaterMark))> {
    let (node, rest) = member.split_first_chunk()?;
    let (incarnation, rest) = rest.split_first_chunk()?;
    let (numbers, []) = rest.as_chunks::<8>() else { return None };
    let [term, voted_for, index] = numbers else { return None };
    let voted_for = Some(NodeId(u64::from_le_bytes(*voted_for))).filter(|node| *node != NOBODY);
    let past =
        HighWaterMark { term: Term(u64::from_le_bytes(*term)), voted_for, index: LogIndex(u64::from_le_bytes(*index)) };
    Some((NodeId(u64::from_le_bytes(*node)), (Incarnation::from_bytes(*incarnation), past)))
}

const MAGIC: [u8; 8] = *b"blkrwtns";

const VERSION: u32 = 1;

/// Encodes "no vote". It can't be mistaken for a node, since node ids start at 1.
const NOBODY: NodeId = NodeId(0);

const MEMBER_BYTES: usize = 48;

#[cfg(test)]
mod tests;
