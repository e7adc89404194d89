//! Detects two processes that run as the same node, so that one of them exits.
//!
//! A process that connects while another process of its node is connected is either a restart or a clone. A clone is
//! refused, and exits. For an IPFS node with QUIC, it is a clone if it doesn't dial from the member's address, and the
//! connected process acknowledges a packet within 3 s. With a custom transport, and in any `RaftNode`, it is one if the
//! displaced process reconnects within 1 s. These waits also delay a restart after a crash.
//!
//! Nodes may meet the two processes in different orders, and only one must exit. So a node tells the newcomer to exit
//! only if it has heard the other process in consensus, as a leader has. Otherwise the newcomer waits.
//!
//! Safety doesn't depend on these timeouts: if both processes are admitted, only one can continue in consensus.

use std::collections::{BTreeMap, VecDeque};

use blockraft_transport::Peer;
use blockraft_types::{BootNonce, NodeId};
use parking_lot::{Mutex, MutexGuard};

/// Tracks the processes of each member from which this node has received consensus messages.
///
/// Connections and pre-votes don't count: the process may run on an old copy of the data directory, and exits once it
/// receives the high-water marks of other members. A process that sent a consensus message has passed that rollback
/// check against this node. It supersedes the member's earlier process, which lacks all later votes and
/// acknowledgements and must no longer participate.
///
/// A process that has only asked for its high-water mark is superseded as soon as another process of the member raises
/// that mark: the mark that it was sent is then too low, and it could later vote with a log that is too short.
///
/// A clone of a running member is caught earlier: it is superseded when it connects while the member [still
/// responds](Self::record_concurrent_process).
#[derive(Debug, Default)]
pub struct ClonedMemberDetector {
    /// The boot nonces of each member's processes, the newest first.
    starts: Mutex<BTreeMap<NodeId, VecDeque<BootNonce>>>,
    /// Processes that have asked for their high-water marks but haven't sent a consensus message yet, the newest first.
    requesters: Mutex<VecDeque<Peer>>,
    /// Processes that connected while another process of their node was running, the newest first.
    copies: Mutex<VecDeque<Peer>>,
}

impl ClonedMemberDetector {
    /// Records the sender of a consensus message.
    ///
    /// Call this only for members of the group: every node passed here is remembered for ever.
    pub fn heard(&self, member: Peer) {
        let mut starts = self.lock();
        let of_member = starts.entry(member.node).or_default();
        if !of_member.contains(&member.boot) {
            of_member.truncate(STARTS_REMEMBERED - 1);
            of_member.push_front(member.boot);
        }
    }

    /// Records that the process `peer` has asked for its high-water mark, and was sent it.
    pub(crate) fn asked(&self, peer: Peer) {
        remember(&mut self.requesters.lock(), peer);
    }

    /// Records that `newcomer` connected while `running`, another process of its node, was connected and still responded.
    ///
    /// Returns whether the newcomer must be refused. It is permanently superseded only if this node has received
    /// consensus messages from `running`. Otherwise both processes could be made to exit: a follower that has heard
    /// from neither may see them connect in a different order than the leader does.
    pub(crate) fn record_concurrent_process(&self, newcomer: Peer, running: Peer) -> bool {
        let gives_way = !self.takes_part(newcomer) && !self.is_superseded(running);
        if gives_way && self.takes_part(running) {
            remember(&mut self.copies.lock(), newcomer);
        }
        gives_way
    }

    fn takes_part(&self, peer: Peer) -> bool {
        self.lock().get(&peer.node).is_some_and(|starts| starts.front() == Some(&peer.boot))
    }

    /// Records that a message from the process `member` has raised the high-water mark (the highest term, vote and log
    /// index seen) of its node. This supersedes other processes of that node that were sent the lower mark.
    ///
    /// After an ordinary restart, the old process can't supersede the new one: a transport delivers no frames from a
    /// connection that has been replaced.
    pub(crate) fn advanced(&self, member: Peer) {
        let mut starts = self.lock();
        let Some(of_member) = starts.get_mut(&member.node).filter(|starts| starts.front() == Some(&member.boot)) else {
            return;
        };
        self.requesters.lock().retain(|requester| {
            if requester.node == member.node && !of_member.contains(&requester.boot) {
                of_member.insert(1, requester.boot);
                of_member.truncate(STARTS_REMEMBERED);
            }
            requester.node != member.node
        });
    }

    /// Whether another process of the same node has replaced `peer`.
    #[must_use]
    pub(crate) fn is_superseded(&self, peer: Peer) -> bool {
        let is_copy = self.copies.lock().contains(&peer);
        is_copy
            || self
                .lock()
                .get(&peer.node)
                .is_some_and(|starts| starts.iter().skip(1).any(|earlier| *earlier == peer.boot))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, VecDeque<BootNonce>>> {
        self.starts.lock()
    }
}

fn remember(processes: &mut VecDeque<Peer>, peer: Peer) {
    if !processes.contains(&peer) {
        processes.truncate(PROCESSES_REMEMBERED - 1);
        processes.push_front(peer);
    }
}

/// Maximum number of processes remembered per member. An older process is forgotten, and counts as new if it returns.
const STARTS_REMEMBERED: usize = 16;

/// Maximum length of each of the lists `requesters` and `copies`, for all nodes together.
const PROCESSES_REMEMBERED: usize = 256;

#[cfg(test)]
mod tests {
    use blockraft_transport::Peer;
    use blockraft_types::{BootNonce, Incarnation, NodeId};

    use super::ClonedMemberDetector;

    fn start(boot: u64) -> Peer {
        Peer { node: NodeId(2), incarnation: Incarnation::from_bytes([2; 16]), boot: BootNonce(boot) }
    }

    #[test]
    fn of_two_processes_that_take_part_the_earlier_is_superseded() {
        let starts = ClonedMemberDetector::default();
        // Process 1 is killed and replaced by process 2. The last messages of process 1 may arrive after the first ones
        // of process 2.
        for boot in [1, 1, 2, 1, 2] {
            starts.heard(start(boot));
        }
        assert!(starts.is_superseded(start(1)) && !starts.is_superseded(start(2)));
        assert!(!starts.is_superseded(start(3)), "nobody heard it yet");
        (10..100).for_each(|boot| starts.heard(start(boot)));
        assert_eq!((80..100).filter(|boot| starts.is_superseded(start(*boot))).count(), 15);
    }

    #[test]
    fn a_newcomer_is_superseded_only_beside_a_process_that_takes_part() {
        for (heard, gives_way, superseded) in [
            (&[][..], true, [false, false]),
            (&[3], true, [false, false]),
            (&[1], true, [false, true]),
            (&[2], false, [false, false]),
            (&[1, 2], false, [true, false]),
            (&[1, 3], false, [true, false]),
        ] {
            let starts = ClonedMemberDetector::default();
            heard.iter().for_each(|boot| starts.heard(start(*boot)));
            assert_eq!(starts.record_concurrent_process(start(2), start(1)), gives_way, "{heard:?}");
            assert_eq!([1, 2].map(|boot| starts.is_superseded(start(boot))), superseded, "{heard:?}");
        }
    }

    #[test]
    fn a_process_that_only_connects_supersedes_nobody() {
        let starts = ClonedMemberDetector::default();
        starts.heard(start(1));
        assert!(!starts.is_superseded(start(2)), "it runs on an old copy, and will find out");
        assert!(!starts.is_superseded(start(1)));
    }
}
