//! Snapshots that a leader offers and a follower installs.

use blockraft_types::message::{InstallSnapshot, InstallSnapshotReply, ReplicationStreamEpoch};
use blockraft_types::{LogIndex, Message, NodeId, Role, Term};

use super::cluster::{incarnation, voters};
use super::solo::{PEER, Solo};
use crate::{Input, PositionWithDigest, Snapshot};

/// Node 1 of three with the given entries, after hearing that node 2 leads term 3 and offers a snapshot of entry 9.
fn offered(entries: &[u64]) -> (Solo, Snapshot) {
    let mut member = Solo::new(3, entries);
    let mut log = member.log.clone();
    log.heads = super::solo::entries_after(log.anchor, &[1, 1, 2, 2, 2, 3, 3, 3, 3]);
    let mut membership = voters([1, 2, 3]);
    membership.learners.insert(NodeId(7), incarnation(NodeId(7)));
    let snapshot = Snapshot { point: log.last(), membership, membership_index: LogIndex(5) };
    let PositionWithDigest { position: least, chain: least_chain } = snapshot.point;
    let offer = InstallSnapshot { term: Term(3), stream: ReplicationStreamEpoch(4), least, least_chain };
    member.hear(PEER, Message::InstallSnapshot(offer));
    (member, snapshot)
}

#[test]
fn an_installed_snapshot_brings_its_configuration_and_is_acknowledged_only_when_the_log_is_reset() {
    // canonical/raft #250, #329: a configuration was lost with the log.
    let (mut member, snapshot) = offered(&[1, 1, 1, 1]);
    assert_eq!(member.take_wanted().map(|offer| offer.least), Some(snapshot.point));
    assert!(member.take_said().is_empty());
    member.step_unpersisted(Input::InstallSnapshot(snapshot.clone()));
    assert!(member.take_said().is_empty(), "the disk doesn't have it");
    member.persist();
    let reply =
        InstallSnapshotReply { term: Term(3), stream: ReplicationStreamEpoch(4), last: snapshot.point.position };
    assert_eq!(member.take_said(), [(PEER, Message::InstallSnapshotReply(reply))]);
    let status = member.raft.status();
    assert_eq!((&status.membership, status.commit_index), (&snapshot.membership, LogIndex(9)));
    assert_eq!(
        (status.anchor, status.last, member.log.anchor),
        (snapshot.point.position, snapshot.point.position, snapshot.point)
    );
}

#[test]
fn a_snapshot_whose_last_entry_is_in_the_log_only_commits_it() {
    // Raft paper, section 7; thesis chapter 5: entries after the snapshot stay.
    let (mut member, snapshot) = offered(&[1, 1, 2, 2, 2, 3, 3, 3, 3, 3]);
    assert_eq!(member.take_wanted(), None, "nothing is lacking");
    member.step(Input::InstallSnapshot(snapshot));
    let status = member.raft.status();
    assert_eq!((status.last.index, status.commit_index, status.anchor.index), (LogIndex(10), LogIndex(9), LogIndex(0)));
    assert_eq!(status.membership, voters([1, 2, 3]), "the log's own configuration stays in force");
}

#[test]
pub(super) fn a_snapshot_replaces_a_longer_log_that_contradicts_it() {
    // Raft paper, section 7: entries behind the snapshot are of another history, however many there are.
    let (mut member, snapshot) = offered(&[1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1]);
    member.step(Input::InstallSnapshot(snapshot.clone()));
    let status = member.raft.status();
    assert_eq!((status.anchor, status.last), (snapshot.point.position, snapshot.point.position));
    assert_eq!((member.log.anchor, member.log.heads.len()), (snapshot.point, 0), "the disk has the same");
}

#[test]
fn a_snapshot_of_a_later_term_is_not_refused_but_proves_that_term() {
    // The snapshot may come before any message of its term. A member that dropped the snapshot would fetch it again and
    // again.
    let (informed, snapshot) = offered(&[1, 1]);
    for leads in [false, true] {
        let mut member = Solo::new(1, &[1, 1]);
        if leads {
            member.lead();
        }
        assert!(member.raft.term() < informed.raft.term());
        member.step(Input::InstallSnapshot(snapshot.clone()));
        let status = member.raft.status();
        assert_eq!((status.role, member.raft.term(), status.leader), (Role::Follower, Term(3), None));
        assert_eq!((status.anchor, status.commit_index), (snapshot.point.position, LogIndex(9)));
        member.take_said();
        let PositionWithDigest { position: least, chain: least_chain } = snapshot.point;
        let offer = InstallSnapshot { term: Term(3), stream: ReplicationStreamEpoch(4), least, least_chain };
        member.hear(PEER, Message::InstallSnapshot(offer));
        let reply = InstallSnapshotReply { term: Term(3), stream: ReplicationStreamEpoch(4), last: least };
        assert_eq!(member.take_said(), [(PEER, Message::InstallSnapshotReply(reply))]);
    }
}

#[test]
fn whatever_is_offered_twice_gets_two_responses() {
    // etcd #3292: a lost acknowledgement must not stop a follower for good.
    let (mut member, snapshot) = offered(&[]);
    member.step(Input::InstallSnapshot(snapshot.clone()));
    member.take_said();
    let PositionWithDigest { position: least, chain: least_chain } = snapshot.point;
    let offer = InstallSnapshot { term: Term(3), stream: ReplicationStreamEpoch(5), least, least_chain };
    member.hear(PEER, Message::InstallSnapshot(offer));
    let reply = InstallSnapshotReply { term: Term(3), stream: ReplicationStreamEpoch(5), last: least };
    assert_eq!(member.take_said(), [(PEER, Message::InstallSnapshotReply(reply))]);
}
