//! The key tags of the pin index, whose records are stored in the ledger.

use crate::storage::keys::KeySpace;

/// The kinds of index records. A *scope* is an owner or the whole cluster, and a *rank* is the inverted time of a pin
/// with its id.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
pub(crate) enum IndexKeyTag {
    /// Names of pins, by scope, class and rank.
    ByTime = b'0',
    /// Names of pins, by scope, hash of the name, and rank.
    ByName = b'1',
    /// Counters, by scope, class and span.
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
