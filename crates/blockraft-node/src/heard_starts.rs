//! The processes of every member heard in consensus: if two run as one node, the earlier must end.

use std::collections::{BTreeMap, VecDeque};

use blockraft_transport::Peer;
use blockraft_types::{BootNonce, NodeId};
use parking_lot::{Mutex, MutexGuard};

/// The processes of every member that took part in consensus, as heard by this node.
///
/// Connections and pre-votes don't count: the process may run on an old copy of the data directory, and ends once it
/// hears the high-water marks of other members. A process heard in consensus had everything that this node remembered
/// at the time. The earlier process lacks all later promises, and must no longer take part.
#[derive(Debug, Default)]
pub struct HeardStarts {
    /// The newest first.
    starts: Mutex<BTreeMap<NodeId, VecDeque<BootNonce>>>,
}

impl HeardStarts {
    /// Records the sender of a consensus message.
    ///
    /// For members only: they are few, and every one is remembered for ever.
    pub fn heard(&self, member: Peer) {
        let mut starts = self.lock();
        let of_member = starts.entry(member.node).or_default();
        if !of_member.contains(&member.boot) {
            of_member.truncate(STARTS_REMEMBERED - 1);
            of_member.push_front(member.boot);
        }
    }

    /// Whether a later process of the same node was heard since.
    #[must_use]
    pub fn is_superseded(&self, peer: Peer) -> bool {
        self.lock().get(&peer.node).is_some_and(|starts| starts.iter().skip(1).any(|earlier| *earlier == peer.boot))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, VecDeque<BootNonce>>> {
        self.starts.lock()
    }
}

/// Processes remembered per member. A process with as many successors counts as new.
const STARTS_REMEMBERED: usize = 16;

#[cfg(test)]
mod tests {
    use blockraft_transport::Peer;
    use blockraft_types::{BootNonce, Incarnation, NodeId};

    use super::HeardStarts;

    fn start(boot: u64) -> Peer {
        Peer { node: NodeId(2), incarnation: Incarnation::from_bytes([2; 16]), boot: BootNonce(boot) }
    }

    #[test]
    fn of_two_processes_that_take_part_the_earlier_is_superseded() {
        let starts = HeardStarts::default();
        // The process is killed and started again; its last messages may arrive late.
        for boot in [1, 1, 2, 1, 2] {
            starts.heard(start(boot));
        }
        assert!(starts.is_superseded(start(1)) && !starts.is_superseded(start(2)));
        assert!(!starts.is_superseded(start(3)), "nobody heard it yet");
        (10..100).for_each(|boot| starts.heard(start(boot)));
        assert_eq!((80..100).filter(|boot| starts.is_superseded(start(*boot))).count(), 15);
    }

    #[test]
    fn a_process_that_only_connects_supersedes_nobody() {
        let starts = HeardStarts::default();
        starts.heard(start(1));
        assert!(!starts.is_superseded(start(2)), "it runs on an old copy, and will find out");
        assert!(!starts.is_superseded(start(1)));
    }
}
