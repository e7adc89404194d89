//! The database's key layout: all log entries, ordered by group and index, followed by one metadata record per group.

use blockraft_types::{GroupId, LogIndex};

pub(crate) const ENTRY_KEY_BYTES: usize = 13;
pub(crate) const GROUP_KEY_BYTES: usize = 5;

/// The key of a group's entry.
pub(crate) fn entry(group: GroupId, index: LogIndex) -> [u8; ENTRY_KEY_BYTES] {
    let mut key = [ENTRY; ENTRY_KEY_BYTES];
    key[1..5].copy_from_slice(&group.0.to_be_bytes());
    key[5..].copy_from_slice(&index.0.to_be_bytes());
    key
}

/// The first key after all of a group's entries. No entry has the index `u64::MAX`.
pub(crate) fn entries_end(group: GroupId) -> [u8; ENTRY_KEY_BYTES] {
    entry(group, LogIndex(u64::MAX))
}

/// The key of a group's metadata record.
pub(crate) fn group(group: GroupId) -> [u8; GROUP_KEY_BYTES] {
    let mut key = [GROUP; GROUP_KEY_BYTES];
    key[1..].copy_from_slice(&group.0.to_be_bytes());
    key
}

/// A parsed key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ParsedKey {
    Entry(GroupId, LogIndex),
    Group(GroupId),
}

/// Parses a key; `None` if the key isn't part of a log.
pub(crate) fn parse(key: &[u8]) -> Option<ParsedKey> {
    match key {
        [ENTRY, g0, g1, g2, g3, index @ ..] => {
            let index = u64::from_be_bytes(index.try_into().ok()?);
            Some(ParsedKey::Entry(GroupId(u32::from_be_bytes([*g0, *g1, *g2, *g3])), LogIndex(index)))
        }
        [GROUP, g0, g1, g2, g3] => Some(ParsedKey::Group(GroupId(u32::from_be_bytes([*g0, *g1, *g2, *g3])))),
        _ => None,
    }
}

const ENTRY: u8 = b'e';
const GROUP: u8 = b'g';
