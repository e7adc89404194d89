//! The key tags of the pin index, whose records are stored under `RecordKind::Ledger`.

use crate::storage::keys::KeySpace;

/// The kinds of records in the pin index. In their keys, the *scope* is an owner or the whole cluster, and the *rank*
/// is a pin's bitwise-inverted timestamp followed by its id.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
pub(crate) enum IndexKeyTag {
    /// The time index. The key is the scope (owner or cluster), the `PinClass` and the pin's sort key; the value is the
    /// pin's name.
    ByTime = b'0',
    /// The name index. The key is the scope (owner or cluster), a hash of the pin's name and the pin's sort key; the
    /// value is the name.
    ByName = b'1',
    /// Pin counts per time range. The key is the scope (owner or cluster), the `PinClass` and the `PinAgeRange`.
    Counters = b'2',
    Backlog = b'3',
}

impl IndexKeyTag {
    pub(crate) fn key(self, keys: KeySpace, rest: &[u8]) -> Vec<u8> {
        let mut key = keys.ledger(self as u8);
        key.extend_from_slice(rest);
        key
    }
}
