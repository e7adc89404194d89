//! A gate without snapshots is loud about its limits.

use blockraft_core::RestoredState;
use blockraft_types::message::{InstallSnapshot, ReplicationStreamEpoch};
use blockraft_types::{ChainDigest, ClusterId, LogIndex, Message, NodeId, Position, Term};

use crate::config::ReplicaOptions;
use crate::effect::{DriverAlarm, Effect};
use crate::event::ReplicaEvent;
use crate::gate::{OpenGate, SnapshotSupport};
use crate::replica::Replica;
use crate::retention::LogRetentionLimiter;
use crate::tests::cluster::{GROUP, membership};

#[test]
fn repeated_offers_of_a_snapshot_raise_one_alarm() {
    let born = RestoredState::born(NodeId(1), ClusterId::from_bytes([9; 16]), GROUP, membership(3));
    let mut replica = Replica::new(ReplicaOptions::default(), 1, born, OpenGate).unwrap();
    let least = Position { term: Term(1), index: LogIndex(9) };
    let least_chain = ChainDigest::from_bytes([0; 16]);
    let offer = InstallSnapshot { term: Term(1), stream: ReplicationStreamEpoch(1), least, least_chain };
    for is_first in [true, false] {
        replica.step(ReplicaEvent::Received {
            from: NodeId(2),
            message: Message::InstallSnapshot(offer),
            bodies: Vec::new(),
        });
        let effects = replica.take_effects();
        assert_eq!(effects.iter().any(|effect| matches!(effect, Effect::Alarm(DriverAlarm::NoSnapshot))), is_first);
    }
}

#[test]
fn a_long_log_raises_an_alarm_with_its_cause_once_a_minute() {
    let [change, held, excess] = [3, 5, 9].map(LogIndex);
    let mut retention = LogRetentionLimiter::new(SnapshotSupport::Absent);
    assert_eq!(retention.exceeded(0, excess, excess), None);
    assert_eq!(retention.exceeded(0, excess, held), Some(DriverAlarm::LogKeptForMember { index: held.next() }));
    retention.watch_memberships(Some(change));
    assert_eq!(retention.exceeded(5_999, excess, held), None);
    assert_eq!(retention.exceeded(6_000, excess, held), Some(DriverAlarm::UnstoredMembership { index: change }));
    retention.appended(Some(change), &[]);
    assert_eq!(retention.floor(held), held, "a truncated configuration holds nothing back");
}

#[test]
fn a_gate_that_may_have_snapshots_is_never_held_back() {
    for (support, is_warned) in [(SnapshotSupport::Unknown, true), (SnapshotSupport::Provided, false)] {
        let mut retention = LogRetentionLimiter::new(support);
        assert_eq!(retention.watch_memberships(Some(LogIndex(3))).is_some(), is_warned);
        assert_eq!((retention.floor(LogIndex::ZERO), retention.snapshot_wanted(0)), (LogIndex(u64::MAX), None));
    }
}
