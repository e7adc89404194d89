//! The encoding of a frame, the unit that the log writes and syncs atomically: a header, a table of the changed groups,
//! and their entries.

use std::io::IoSlice;

use blockraft_log::{Anchor, LogState};
use blockraft_types::{BodyDigest, ChainDigest, Entry, EntryMetadata, GroupId, HardState, LogIndex, Position};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// An encoded frame that is ready to be written. It borrows the entries' bodies instead of copying them.
pub(crate) struct Frame<'a> {
    pub(crate) table: Vec<FrameGroupRow>,
    /// The encoded frame header, followed by the encoded table of changed groups.
    front: Vec<u8>,
    /// The encoded metadata of the entries, each followed by its checksum.
    heads: Vec<u8>,
    bodies: Vec<&'a [u8]>,
}

impl<'a> Frame<'a> {
    pub(crate) fn encode(salt: ChecksumSalt, number: u64, oldest: u64, changes: &[GroupLogUpdate<'a>]) -> Self {
        let mut table = Vec::with_capacity(changes.len());
        let mut heads = Vec::new();
        let mut bodies = Vec::new();
        for GroupLogUpdate { group, state, entries } in changes {
            let mut sizes = Vec::with_capacity(entries.len());
            for Entry { head, body } in entries {
                let head_bytes = salt.seal(head, &mut heads) as u32;
                sizes.push((head.position.index, EntrySize { head_bytes, body_bytes: head.body_bytes }));
                bodies.push(body.as_ref());
            }
            let anchor = (state.anchor.position, state.anchor.chain);
            let last = (state.last.position, state.last.chain);
            table.push(FrameGroupRow {
                group: *group,
                record: GroupRecord { hard_state: state.hard_state, anchor, last },
                sizes,
            });
        }
        let mut sealed_table = Vec::new();
        let table_bytes = salt.seal(&table, &mut sealed_table) as u64;
        let mut front = Vec::with_capacity(HEADER_BYTES + sealed_table.len());
        salt.seal(&[salt.0, number, oldest, table_bytes].map(u64::to_le_bytes), &mut front);
        front.extend_from_slice(&sealed_table);
        Self { table, front, heads, bodies }
    }

    /// The offset of the frame's first entry, in bytes from the start of the frame.
    pub(crate) const fn entries_offset(&self) -> u64 {
        self.front.len() as u64
    }

    pub(crate) fn parts(&self) -> Vec<IoSlice<'_>> {
        let mut parts = Vec::with_capacity(2 + 2 * self.bodies.len());
        parts.push(IoSlice::new(&self.front));
        let mut heads = self.heads.as_slice();
        for ((_, size), body) in self.table.iter().flat_map(|row| &row.sizes).zip(&self.bodies) {
            let head = heads.split_off(..size.head_bytes as usize).expect("the sizes match the entry headers");
            parts.extend([IoSlice::new(head), IoSlice::new(body)]);
        }
        parts
    }
}

/// A group's new state, and the entries to write with it.
pub(crate) struct GroupLogUpdate<'a> {
    pub(crate) group: GroupId,
    pub(crate) state: LogState,
    pub(crate) entries: Vec<&'a Entry>,
}

/// The fixed-size header at the start of a frame.
pub(crate) struct FrameHeader {
    pub(crate) number: u64,
    /// Identifies the oldest segment that the log still needs, by the number of its first frame.
    pub(crate) oldest: u64,
    pub(crate) table_bytes: u64,
}

impl FrameHeader {
    pub(crate) fn decode(salt: ChecksumSalt, bytes: &[u8]) -> Option<Self> {
        // Fast path: recovery looks for a header at every offset, so check the salt before computing a checksum.
        bytes.starts_with(&salt.0.to_le_bytes()).then_some(())?;
        let [_, number, oldest, table_bytes] = salt.unseal::<[[u8; 8]; 4]>(bytes)?.map(u64::from_le_bytes);
        Some(Self { number, oldest, table_bytes })
    }
}

/// The part of a frame's table that describes one changed group: its new state and the sizes of its entries.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FrameGroupRow {
    pub(crate) group: GroupId,
    pub(crate) record: GroupRecord,
    /// The log index and size of each of the group's entries in this frame, in the order in which they are stored.
    pub(crate) sizes: Vec<(LogIndex, EntrySize)>,
}

/// A group's stored metadata: its term and vote, and the positions at which its log starts and ends.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct GroupRecord {
    pub(crate) hard_state: HardState,
    anchor: (Position, ChainDigest),
    last: (Position, ChainDigest),
}

impl GroupRecord {
    pub(crate) const fn anchor(&self) -> Anchor {
        Anchor { position: self.anchor.0, chain: self.anchor.1 }
    }

    pub(crate) const fn last(&self) -> Anchor {
        Anchor { position: self.last.0, chain: self.last.1 }
    }
}

/// The lengths of a stored entry's parts.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct EntrySize {
    /// The length of the entry's encoded metadata, including its checksum.
    pub(crate) head_bytes: u32,
    pub(crate) body_bytes: u32,
}

impl EntrySize {
    pub(crate) fn bytes(self) -> u64 {
        u64::from(self.head_bytes) + u64::from(self.body_bytes)
    }
}

/// Decodes a stored entry. Verifies the checksum of its metadata and that it has the log index `index`, but doesn't
/// verify its body.
pub(crate) fn decode_entry(salt: ChecksumSalt, index: LogIndex, size: EntrySize, stored: &Bytes) -> Option<Entry> {
    let head: EntryMetadata = salt.unseal(stored.get(..size.head_bytes as usize)?)?;
    (head.position.index == index).then(|| Entry { head, body: stored.slice(size.head_bytes as usize..) })
}

/// The random number that all checksums of a segment include.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ChecksumSalt(pub(crate) u64);

impl ChecksumSalt {
    /// Appends the encoded `value` and its checksum to `out`, and returns the number of bytes appended.
    pub(crate) fn seal(self, value: &impl Serialize, out: &mut Vec<u8>) -> usize {
        let start = out.len();
        postcard::to_extend(value, out).expect("writing to a Vec can't fail");
        let digest = self.digest(&out[start..]);
        out.extend_from_slice(digest.as_bytes());
        out.len() - start
    }

    pub(crate) fn unseal<T: DeserializeOwned>(self, sealed: &[u8]) -> Option<T> {
        let (bytes, seal) = sealed.split_last_chunk()?;
        (self.digest(bytes).as_bytes() == seal).then(|| postcard::from_bytes(bytes).ok())?
    }

    pub(crate) fn digest(self, bytes: &[u8]) -> BodyDigest {
        BodyDigest::of(&[&self.0.to_le_bytes(), bytes].concat())
    }
}

pub(crate) const HEADER_BYTES: usize = 48;
