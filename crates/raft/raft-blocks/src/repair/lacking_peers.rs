//! Remembers the peers that have recently lacked many blocks, so that large batches ask them last.
//!
//! After an adoption, all members but one lack the same blocks. Denying a block costs a peer more than sending it, so
//! they shouldn't keep asking each other. Only the order changes: a block that no other peer supplies is still requested
//! from every connected one.

use std::collections::BTreeMap;

use blockraft_raft::NodeId;
use parking_lot::Mutex;

/// For each such peer, the number of further batches that ask it last. It is never zero.
#[derive(Default)]
pub(super) struct LackingPeers(Mutex<BTreeMap<NodeId, usize>>);

impl LackingPeers {
    /// Notes that a response of `peer` has left `unsupplied` of the keys that it covers without a stored block.
    pub(super) fn note_response(&self, peer: NodeId, unsupplied: usize) {
        if unsupplied >= MANY_KEYS {
            self.0.lock().insert(peer, PASSED_OVER_BATCHES);
        }
    }

    /// Returns the peers that a new batch of `keys` keys asks last. A small batch treats all peers alike, since a read
    /// may be waiting for it.
    pub(super) fn begin_batch(&self, keys: usize) -> Vec<NodeId> {
        let mut asked_last = Vec::new();
        if keys >= MANY_KEYS {
            self.0.lock().retain(|peer, batches| {
                asked_last.push(*peer);
                *batches -= 1;
                *batches > 0
            });
        }
        asked_last
    }
}

const MANY_KEYS: usize = 64;

/// After this many batches, a peer is tried again, since it may have fetched the blocks meanwhile.
const PASSED_OVER_BATCHES: usize = 64;

#[cfg(test)]
mod tests {
    use blockraft_raft::NodeId;

    use super::{LackingPeers, MANY_KEYS, PASSED_OVER_BATCHES};

    #[test]
    fn a_peer_that_lacks_many_blocks_is_asked_last_by_a_limited_number_of_large_batches() {
        let peers = LackingPeers::default();
        peers.note_response(NodeId(1), MANY_KEYS - 1);
        peers.note_response(NodeId(2), MANY_KEYS);
        for _ in 0..PASSED_OVER_BATCHES {
            assert_eq!(peers.begin_batch(MANY_KEYS - 1).first(), None);
            assert_eq!(peers.begin_batch(MANY_KEYS), [NodeId(2)]);
        }
        assert_eq!(peers.begin_batch(MANY_KEYS).first(), None);
    }
}
