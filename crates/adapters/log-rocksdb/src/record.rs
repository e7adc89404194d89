//! The encoding of the database's values: log entries and group metadata records, each with a version and a checksum
//! that covers the key.
//!
//! All numbers are little-endian. The checksum is CRC32C over the key and all earlier bytes of the value, so that a
//! value found under the wrong key is detected as damage. Decoding never panics: any bytes give a value or an error.

use blockraft_log::Anchor;
use blockraft_types::{
    BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, GroupId, HardState, LogIndex, Membership, NodeId,
    Position, Term,
};
use bytes::Bytes;

use crate::key;

/// A group's stored metadata: its term and vote, and where its log starts and ends. Rewritten with every batch of the
/// group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GroupRecord {
    pub(crate) hard_state: HardState,
    pub(crate) anchor: Anchor,
    pub(crate) last: Anchor,
}

/// Why a stored value couldn't be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecordDamage(pub(crate) &'static str);

impl GroupRecord {
    pub(crate) fn encode(&self, group: GroupId) -> Vec<u8> {
        let mut value = vec![VERSION];
        put_hard_state(&mut value, self.hard_state);
        for anchor in [self.anchor, self.last] {
            value.extend_from_slice(&anchor.position.term.0.to_le_bytes());
            value.extend_from_slice(&anchor.position.index.0.to_le_bytes());
            value.extend_from_slice(anchor.chain.as_bytes());
        }
        seal(&key::group(group), value)
    }

    pub(crate) fn decode(group: GroupId, value: &[u8]) -> Result<Self, RecordDamage> {
        let mut rest = unseal(&key::group(group), value)?;
        let record = Self {
            hard_state: take_hard_state(&mut rest)?,
            anchor: take_anchor(&mut rest)?,
            last: take_anchor(&mut rest)?,
        };
        end(rest)?;
        Ok(record)
    }
}

pub(crate) fn encode_entry(group: GroupId, entry: &Entry) -> Vec<u8> {
    let head = &entry.head;
    let mut value = Vec::with_capacity(64 + entry.body.len());
    value.push(VERSION);
    value.push(match head.kind {
        EntryKind::Blank => BLANK,
        EntryKind::Command => COMMAND,
        EntryKind::Membership(_) => MEMBERSHIP,
    });
    value.extend_from_slice(&head.position.term.0.to_le_bytes());
    value.extend_from_slice(head.body_digest.as_bytes());
    value.extend_from_slice(head.chain.as_bytes());
    value.extend_from_slice(&head.body_bytes.to_le_bytes());
    if let EntryKind::Membership(membership) = &head.kind {
        value.extend_from_slice(&membership.encode());
    }
    value.extend_from_slice(&entry.body);
    seal(&key::entry(group, head.position.index), value)
}

/// Decodes an entry, and verifies its body against the length and digest in its metadata. The caller must check the
/// digest chain.
pub(crate) fn decode_entry(group: GroupId, index: LogIndex, value: &[u8]) -> Result<Entry, RecordDamage> {
    let mut rest = unseal(&key::entry(group, index), value)?;
    let kind = take::<1>(&mut rest)?;
    let position = Position { term: Term(take_u64(&mut rest)?), index };
    let body_digest = BodyDigest::from_bytes(take(&mut rest)?);
    let chain = ChainDigest::from_bytes(take(&mut rest)?);
    let body_bytes = u32::from_le_bytes(take(&mut rest)?);
    let kind = match kind {
        [BLANK] => EntryKind::Blank,
        [COMMAND] => EntryKind::Command,
        [MEMBERSHIP] => {
            // A membership entry has no body, so all remaining bytes of the value encode the membership configuration.
            let membership = Membership::decode(core::mem::take(&mut rest));
            EntryKind::Membership(Box::new(membership.map_err(|_| RecordDamage("no configuration"))?))
        }
        _ => return Err(RecordDamage("unknown kind of entry")),
    };
    let head = EntryMetadata { position, kind, body_bytes, body_digest, chain };
    let entry = Entry { head, body: Bytes::copy_from_slice(rest) };
    if entry.body_matches_head() { Ok(entry) } else { Err(RecordDamage("the body doesn't match the entry header")) }
}

pub(crate) fn put_hard_state(bytes: &mut Vec<u8>, hard_state: HardState) {
    bytes.extend_from_slice(&hard_state.term.0.to_le_bytes());
    bytes.push(u8::from(hard_state.voted_for.is_some()));
    bytes.extend_from_slice(&hard_state.voted_for.map_or(0, |node| node.0).to_le_bytes());
}

pub(crate) fn take_hard_state(rest: &mut &[u8]) -> Result<HardState, RecordDamage> {
    let term = Term(take_u64(rest)?);
    let voted = take::<1>(rest)?;
    let node = NodeId(take_u64(rest)?);
    match voted {
        [0] => Ok(HardState { term, voted_for: None }),
        [1] => Ok(HardState { term, voted_for: Some(node) }),
        _ => Err(RecordDamage("the vote flag is neither 0 nor 1")),
    }
}

pub(crate) fn take<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], RecordDamage> {
    let (taken, left) = rest.split_first_chunk::<N>().ok_or(RecordDamage("the value is too short"))?;
    *rest = left;
    Ok(*taken)
}

pub(crate) fn take_u64(rest: &mut &[u8]) -> Result<u64, RecordDamage> {
    take(rest).map(u64::from_le_bytes)
}

fn take_anchor(rest: &mut &[u8]) -> Result<Anchor, RecordDamage> {
    let position = Position { term: Term(take_u64(rest)?), index: LogIndex(take_u64(rest)?) };
    Ok(Anchor { position, chain: ChainDigest::from_bytes(take(rest)?) })
}

fn seal(key: &[u8], mut value: Vec<u8>) -> Vec<u8> {
    let checksum = crc32c::crc32c_append(crc32c::crc32c(key), &value);
    value.extend_from_slice(&checksum.to_le_bytes());
    value
}

/// Verifies a value's checksum and format version, and returns the bytes between the two.
fn unseal<'a>(key: &[u8], value: &'a [u8]) -> Result<&'a [u8], RecordDamage> {
    let (sealed, checksum) = value.split_last_chunk::<4>().ok_or(RecordDamage("the value is too short"))?;
    if crc32c::crc32c_append(crc32c::crc32c(key), sealed) != u32::from_le_bytes(*checksum) {
        return Err(RecordDamage("the checksum doesn't match"));
    }
    match sealed {
        [VERSION, rest @ ..] => Ok(rest),
        _ => Err(RecordDamage("the value has an unknown format version")),
    }
}

fn end(rest: &[u8]) -> Result<(), RecordDamage> {
    if rest.is_empty() { Ok(()) } else { Err(RecordDamage("the value is too long")) }
}

const VERSION: u8 = 1;
const BLANK: u8 = 0;
const COMMAND: u8 = 1;
const MEMBERSHIP: u8 = 2;
