//! Whether node 1, which leads, can stop.

use blockraft_types::{LogIndex, NodeId, Term};

use crate::client::MemberKind::{self, Joining, Learner, Leaving, Voter};
use crate::client::StoreHealth;
use crate::health::tests::cluster::{
    LAST, LOST_TAIL, attach, cluster, disconnect, group, health, report, set_clock, stop,
};
use crate::health::{CanStopDecision, ClusterObservations, HealthVerdict, can_stop};

type Fault = fn(&mut ClusterObservations, usize);

/// The verdict while the last member has a fault.
fn verdict(kinds: &[MemberKind], fault: Fault) -> CanStopDecision {
    let mut seen = cluster(kinds);
    fault(&mut seen, kinds.len());
    can_stop(&seen, NodeId(1), LAST.index)
}

#[test]
fn a_fault_forbids_the_stop_if_a_majority_needs_the_faulty_member() {
    let faults: [(&str, Fault); 12] = [
        ("does not respond", stop),
        ("is shutting down", |it, node| health(it, node).is_shutting_down = true),
        ("disk is full", |it, node| health(it, node).store = StoreHealth::Full),
        ("has stalled", |it, node| health(it, node).store = StoreHealth::Stalled),
        ("not a full copy", |it, node| health(it, node).lacks_copies = true),
        ("4 of 9 blocks", |it, node| health(it, node).snapshot_blocks = Some(4)),
        ("did not report", |it, node| it.members[node - 1].incomplete = Some("busy".to_owned())),
        ("29 of 30", |it, node| group(it, node).last_applied.index = LogIndex(29)),
        ("not caught up", |it, node| group(it, node).last_applied.term = Term(4)),
        ("does not follow", |it, node| group(it, node).leader = None),
        ("does not vote", |it, node| group(it, node).lost_tail = LOST_TAIL),
        ("was removed", |it, node| report(it, node).superseded_by = Some(NodeId(2))),
    ];
    for (reason, fault) in faults {
        for kinds in [
            &[Voter; 3][..],
            &[Voter, Voter, Learner, Voter],
            &[Voter, Voter, Joining, Joining, Joining, Leaving],
            &[Voter, Voter, Leaving, Leaving, Leaving, Joining],
        ] {
            let said = format!("{:?}", verdict(kinds, fault));
            assert!(said.contains(reason), "{kinds:?}, {reason}: {said}");
            assert_eq!(verdict(kinds, |_, _| {}), CanStopDecision::Yes);
        }
        assert_eq!(verdict(&[Voter; 5], fault), CanStopDecision::Yes);
    }
}

#[test]
fn the_others_must_be_enough_and_connected() {
    assert_eq!(verdict(&[Voter; 3], |it, node| report(it, node).health = None), CanStopDecision::Yes);
    assert_eq!(verdict(&[Voter; 3], |it, node| set_clock(it, node, 0, 0)), CanStopDecision::Yes);
    assert_eq!(verdict(&[Voter, Voter, Learner], |_, _| {}), CanStopDecision::TooFewVoters);
    assert_eq!(can_stop(&cluster(&[Voter; 3]), NodeId(9), LAST.index), CanStopDecision::NoMember);
    let apart = verdict(&[Voter; 3], |it, _| disconnect(it, 2, 3));
    assert!(format!("{apart:?}").contains("reach each other"), "{apart:?}");
}

/// The members that may stop.
fn allowed(seen: &ClusterObservations) -> Vec<u64> {
    let nodes = seen.members.iter().map(|member| member.node);
    nodes.filter(|node| can_stop(seen, *node, LAST.index) == CanStopDecision::Yes).map(|node| node.0).collect()
}

#[test]
fn full_disks_forbid_only_a_stop_that_ends_the_writes() {
    let rows: [(usize, &[usize], &[u64]); 5] = [
        (3, &[3], &[3]),
        (3, &[2, 3], &[1, 2, 3]),
        (3, &[1, 2, 3], &[1, 2, 3]),
        (5, &[4, 5], &[4, 5]),
        (5, &[3, 4, 5], &[1, 2, 3, 4, 5]),
    ];
    for (voters, full, expected) in rows {
        let mut seen = cluster(&vec![Voter; voters]);
        for node in full {
            health(&mut seen, *node).store = StoreHealth::Full;
        }
        assert_eq!(allowed(&seen), expected, "{full:?} of {voters}");
    }
}

#[test]
fn a_shared_problem_hides_no_other() {
    let mut seen = cluster(&[Voter; 3]);
    for node in 1..=3 {
        let own = health(&mut seen, node);
        own.store = StoreHealth::Full;
        own.unrepairable = 1;
        own.unrepairable_digest = Some(7);
    }
    assert_eq!(allowed(&seen), [1, 2, 3]);
    group(&mut seen, 3).last_applied.index = LogIndex(29);
    assert_eq!(allowed(&seen), [3]);
}

#[test]
fn lost_blocks_allow_a_stop_only_if_all_voters_lack_the_same() {
    let rows: [([Option<u64>; 3], &[u64]); 4] = [
        ([Some(7); 3], &[1, 2, 3]),
        ([Some(8), Some(7), Some(7)], &[]),
        // A member that is still searching reports no digest.
        ([Some(7), Some(7), None], &[]),
        ([None; 3], &[]),
    ];
    for (digests, expected) in rows {
        let mut seen = cluster(&[Voter; 3]);
        for (node, digest) in (1..).zip(digests) {
            let own = health(&mut seen, node);
            own.unrepairable = 1;
            own.lacks_copies = true;
            own.unrepairable_digest = digest;
        }
        assert_eq!(allowed(&seen), expected, "{digests:?}");
    }
}

#[test]
fn a_member_without_the_bucket_counts_only_with_local_copies_of_all_blocks() {
    let failing = |change| {
        let mut seen = cluster(&[Voter; 3]);
        attach(&mut seen, Some("denied"), change);
        (allowed(&seen), HealthVerdict::of(&seen).tolerates)
    };
    assert_eq!(failing(|_| {}), (vec![1, 2, 3], 1));
    assert_eq!(failing(|it| (it.cold_blocks, it.lacking_bytes) = (1, Some(0))), (vec![1, 2, 3], 1));
    assert_eq!(failing(|it| (it.cold_blocks, it.lacking_bytes) = (1, Some(1))), (vec![2], 0));
    assert_eq!(failing(|it| it.cold_blocks = 1), (vec![2], 0));
}

#[test]
fn a_bucket_outage_forbids_every_stop_unless_the_cluster_was_replaced() {
    let mut seen = cluster(&[Voter; 3]);
    attach(&mut seen, None, |bucket| {
        bucket.cold_blocks = 1;
        for member in &mut bucket.members {
            member.trouble = Some("timed out".to_owned());
        }
    });
    assert!(allowed(&seen).is_empty());
    report(&mut seen, 1).is_replaced = Some(true);
    assert_eq!(allowed(&seen), [1, 2, 3]);
}
