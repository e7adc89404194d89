//! The verdict, the tolerated failures and the next step in each state.

use blockraft_types::{LogIndex, NodeId};

use crate::client::MemberKind::{self, Joining, Learner, Leaving, Voter};
use crate::client::{CatalogAlarm, CatalogAudit, StoreHealth};
use crate::health::HealthState::{self, Degraded, Healthy, NoQuorum};
use crate::health::RecommendedAction::{
    self, AddLostContent, Admit, AdoptBucket, AwaitElection, AwaitHealth, CheckAgain, CheckDisk, CheckLog,
    CompareCatalogs, Connect, ConnectToLeader, FixBucket, FreeSpace, RebuildCatalog, RestoreVolumes, SetClock, Start,
    StartCluster, StartVoters, StopRemoved, UseSuccessor,
};
use crate::health::tests::cluster::{
    LOST_TAIL, attach, cluster, disconnect, group, health, hide, lose, recover, report, set_clock, set_leader, stop,
};
use crate::health::{ClusterObservations, HealthVerdict, MissingReportReason};

type Fault = fn(&mut ClusterObservations);

fn verdict(kinds: &[MemberKind], fault: impl Fn(&mut ClusterObservations)) -> HealthVerdict {
    let mut seen = cluster(kinds);
    fault(&mut seen);
    HealthVerdict::of(&seen)
}

const THIRD: NodeId = NodeId(3);

fn nodes<const COUNT: usize>(ids: [u64; COUNT]) -> Vec<NodeId> {
    ids.map(NodeId).to_vec()
}

fn stop_removed(by: Option<NodeId>) -> RecommendedAction {
    StopRemoved { nodes: nodes([2, 3]), by }
}

/// Each row has a fault of three voters, the tolerated failures, the start of the summary and the step.
#[track_caller]
fn assert_rows(state: HealthState, rows: &[(Fault, u64, &str, RecommendedAction)]) {
    for (fault, tolerates, summary, step) in rows {
        let verdict = verdict(&[Voter; 3], fault);
        assert_eq!((verdict.state, verdict.tolerates), (state, *tolerates), "{summary}: {verdict}");
        assert!(verdict.summary().starts_with(summary), "{summary}: {verdict}");
        assert_eq!(verdict.step(), Some(step), "{verdict}");
        let next_step = verdict.next_step.as_deref().unwrap();
        assert_eq!(next_step, step.to_string());
        let needs_quorum = ["replace", "members admit", "members remove"].iter().any(|it| next_step.contains(it));
        assert!(state != NoQuorum || !needs_quorum, "{verdict}");
    }
}

#[test]
fn a_member_with_a_problem_is_not_relied_on() {
    let cut_off: Fault = |it| {
        disconnect(it, 1, 3);
        disconnect(it, 2, 3);
        report(it, 3).peers[0].connect_failure = Some("no route".to_owned());
    };
    let start = |may_have_moved| Start { node: THIRD, may_have_moved };
    let admit = Admit { node: THIRD, address: Some("db-3:4001".to_owned()) };
    let behind: Fault = |it| {
        let leader = group(it, 1);
        leader.commit_index = LogIndex(4_000);
        leader.last_applied.index = LogIndex(4_000);
    };
    assert_rows(
        Degraded,
        &[
            (|it| stop(it, 3), 0, "node 3 does not respond", start(false)),
            (|it| hide(it, 3, MissingReportReason::Unreachable(None)), 0, "node 3 does not respond", start(true)),
            (|it| lose(it, 3, MissingReportReason::NotAdmitted), 0, "node 3 runs on an empty", admit),
            (cut_off, 0, "node 3 is not connected to node 1 and node 2 (no route)", Connect(THIRD, nodes([1, 2]))),
            (|it| disconnect(it, 2, 3), 0, "node 2 is not connected to node 3", Connect(NodeId(2), nodes([3]))),
            (|it| set_leader(it, 3, 5, None), 0, "node 3 does not follow", ConnectToLeader(THIRD)),
            (
                |it| health(it, 3).store = StoreHealth::Full,
                0,
                "node 3 cannot write: its disk is full",
                FreeSpace(THIRD),
            ),
            (|it| health(it, 3).store = StoreHealth::Stalled, 0, "node 3 cannot write: its disk has", CheckDisk(THIRD)),
            (
                |it| health(it, 3).store = StoreHealth::Failed,
                0,
                "node 3 cannot write: its block store",
                CheckDisk(THIRD),
            ),
            (behind, 0, "node 2 is catching up (9 of 9 blocks); node 3", AwaitHealth),
            (|it| group(it, 3).lost_tail = LOST_TAIL, 0, "node 3 lost the end of its log", AwaitHealth),
            (|it| health(it, 3).lacks_copies = true, 0, "node 3 is not a full copy yet", AwaitHealth),
            (|it| health(it, 3).unrepairable = 1, 0, "node 3 finds no good copy of 1 block", AddLostContent),
            (|it| it.members[2].incomplete = Some("busy".to_owned()), 0, "node 3 did not report", CheckLog(THIRD)),
            (|it| set_clock(it, 3, 700, 0), 1, "node 3 has a clock that is 300 s behind", SetClock(THIRD)),
        ],
    );
}

#[test]
fn problems_of_the_whole_cluster_degrade_it() {
    let alarm: Fault = |it| {
        let audit = CatalogAudit { alarm: Some(CatalogAlarm::Differs(vec![NodeId(2)])), ..CatalogAudit::default() };
        report(it, 1).audit = Some(audit);
    };
    let replaced: Fault = |it| {
        attach(it, None, |_| {});
        report(it, 2).is_replaced = Some(true);
    };
    let survivors_view: Fault = |it| {
        recover(it, true);
        it.members.truncate(1);
    };
    assert_rows(
        Degraded,
        &[
            (survivors_view, 0, "node 2 was removed", stop_removed(Some(NodeId(1)))),
            (|it| group(it, 3).blocks = 8, 1, "the members' catalogs are inconsistent", CompareCatalogs),
            (alarm, 1, "the members' catalogs are inconsistent: that of node 2", RebuildCatalog(NodeId(2))),
            (replaced, 0, "this cluster was replaced", UseSuccessor),
            (|it| attach(it, Some("denied"), |_| {}), 1, "the bucket needs attention: it fails for node 2", FixBucket),
            (
                |it| attach(it, None, |it| it.damaged_packs = 2),
                1,
                "the bucket needs attention: it has 2",
                AddLostContent,
            ),
            (|it| attach(it, None, |it| it.awaits_adoption = true), 1, "the bucket needs attention", AdoptBucket),
            (|it| recover(it, true), 0, "node 2 was removed", stop_removed(Some(NodeId(1)))),
            (|it| recover(it, false), 0, "node 2 was removed", stop_removed(None)),
        ],
    );
}

#[test]
fn waiting_for_health_is_no_step_while_an_adoption_is_due() {
    let verdict = verdict(&[Voter; 3], |it| {
        health(it, 3).lacks_copies = true;
        attach(it, None, |it| it.awaits_adoption = true);
    });
    assert_eq!(verdict.step(), Some(&CheckAgain));
}

#[test]
fn without_a_quorum_the_step_needs_none() {
    let down_and_empty: Fault = |it| {
        stop(it, 2);
        lose(it, 3, MissingReportReason::NotAdmitted);
    };
    let down_and_lost_tail: Fault = |it| {
        stop(it, 1);
        [2, 3].into_iter().for_each(|node| set_leader(it, node, 5, None));
        group(it, 2).lost_tail = LOST_TAIL;
    };
    let apart: Fault = |it| {
        [(1, 2), (1, 3), (2, 3)].into_iter().for_each(|(one, other)| disconnect(it, one, other));
        (1..=3).for_each(|node| set_leader(it, node, 5, None));
    };
    let old_members_view: Fault = |it| {
        recover(it, true);
        hide(it, 1, MissingReportReason::Unreachable(None));
    };
    assert_rows(
        NoQuorum,
        &[
            (|it| (1..=3).for_each(|node| stop(it, node)), 0, "no member responds", StartCluster),
            (|it| (2..=3).for_each(|node| stop(it, node)), 0, "too few voters", StartVoters(nodes([2, 3]))),
            (
                |it| (2..=3).for_each(|node| lose(it, node, MissingReportReason::NotAdmitted)),
                0,
                "too few",
                RestoreVolumes(nodes([2, 3])),
            ),
            (down_and_empty, 0, "too few voters", StartVoters(nodes([2]))),
            (down_and_lost_tail, 0, "too few voters", StartVoters(nodes([1]))),
            (|it| (1..=3).for_each(|node| set_leader(it, node, 6, None)), 0, "a majority of the voters", AwaitElection),
            (apart, 0, "a majority of the voters", Connect(NodeId(1), nodes([2, 3]))),
            (old_members_view, 0, "node 2 was removed", stop_removed(Some(NodeId(1)))),
        ],
    );
}

#[test]
fn harmless_differences_leave_a_cluster_healthy() {
    let faults: [Fault; 6] = [
        |_| {},
        |it| report(it, 3).health = None,
        |it| (1..=3).for_each(|node| set_clock(it, node, 9_000, 0)),
        |it| set_clock(it, 3, 1_100, 50),
        |it| (group(it, 3).last_applied.index, group(it, 3).blocks) = (LogIndex(20), 1),
        |it| {
            disconnect(it, 2, 3);
            report(it, 3).status.uptime_ms = 1_000;
        },
    ];
    for fault in faults {
        assert_eq!(
            verdict(&[Voter; 3], fault).to_string(),
            "healthy: all 3 members are up, and node 1 is the leader. The cluster tolerates 1 voter failure."
        );
    }
}

#[test]
fn both_sides_of_a_membership_change_count_and_learners_do_not() {
    let rows: [(&[MemberKind], &[usize], HealthState, u64); 11] = [
        (&[Voter], &[], Healthy, 0),
        (&[Voter, Voter, Learner], &[], Healthy, 0),
        (&[Voter; 5], &[], Healthy, 2),
        (&[Voter; 5], &[5], Degraded, 1),
        (&[Voter, Voter, Voter, Learner], &[4], Degraded, 1),
        (&[Voter, Voter, Voter, Joining, Joining], &[], Healthy, 1),
        (&[Voter, Learner, Learner], &[2, 3], Degraded, 0),
        (&[Voter, Voter, Learner], &[2], NoQuorum, 0),
        (&[Voter, Leaving, Joining], &[3], NoQuorum, 0),
        (&[Voter, Leaving, Joining], &[2], NoQuorum, 0),
        (&[Voter, Voter, Leaving, Joining], &[3, 4], Degraded, 0),
    ];
    for (kinds, down, state, tolerates) in rows {
        let verdict = verdict(kinds, |it| down.iter().for_each(|node| stop(it, *node)));
        assert_eq!((verdict.state, verdict.tolerates), (state, tolerates), "{kinds:?} without {down:?}");
    }
    assert!(verdict(&[Voter; 2], |_| {}).detail().contains("tolerates no failure"));
}

#[test]
fn a_stale_leader_is_no_quorum_and_a_partial_view_is_no_outage() {
    let state = |fault: Fault| verdict(&[Voter; 3], fault).state;
    assert_eq!(state(|it| (2..=3).for_each(|node| set_leader(it, node, 6, None))), NoQuorum);
    assert_eq!(state(|it| (2..=3).for_each(|node| set_leader(it, node, 6, Some(2)))), Degraded);
    assert_eq!(state(|it| set_leader(it, 1, 5, None)), NoQuorum);
    assert_eq!(state(|it| stop(it, 1)), NoQuorum);

    let mut seen = cluster(&[Voter; 3]);
    hide(&mut seen, 1, MissingReportReason::Unreachable(None));
    assert!(!seen.needs_read());
    hide(&mut seen, 3, MissingReportReason::Unreachable(None));
    assert_eq!((seen.needs_read(), HealthVerdict::of(&seen).state), (true, Degraded));
    seen.has_read_failed = true;
    assert_eq!(HealthVerdict::of(&seen).state, NoQuorum);
}

#[test]
fn the_members_supply_a_cause_that_can_be_hidden() {
    let mut seen = cluster(&[Voter; 3]);
    stop(&mut seen, 3);
    report(&mut seen, 2).peers[2].connect_failure = Some("its name doesn't resolve".to_owned());
    assert_eq!(HealthVerdict::of(&seen).summary(), "node 3 does not respond (its name doesn't resolve)");
    assert_eq!(HealthVerdict::of(&seen.without_causes()).summary(), "node 3 does not respond");
}

#[test]
fn optional_sentences_of_a_step_appear_only_where_they_apply() {
    let start = |may_have_moved| Start { node: THIRD, may_have_moved }.to_string();
    assert!(start(false).contains("restart it. If it is permanently lost, run `blockraft members remove 3`"));
    assert!(start(true).contains("restart it. If its address has changed, restart the members"));
    assert_eq!(stop_removed(None).to_string(), "Stop node 2 and node 3 permanently, then run `blockraft members save`");
    assert!(
        stop_removed(Some(NodeId(1))).to_string().contains("`. If a forced recovery on node 1 was a mistake, stop")
    );
}

#[test]
fn an_undone_recovery_is_never_started_or_preferred() {
    let first = NodeId(1);
    let undo = |it: &mut ClusterObservations| {
        recover(it, false);
        report(it, 2).undone_recoveries = vec![first];
    };
    let step = |fault: Fault| {
        let verdict = verdict(&[Voter; 3], |it| {
            undo(it);
            fault(it);
        });
        verdict.step().cloned()
    };
    let replace = Some(RecommendedAction::ReplaceDisk { node: first, address: Some("db-1:4001".to_owned()) });
    assert_eq!(step(|_| {}), replace);
    assert_eq!(step(|it| hide(it, 1, MissingReportReason::Unreachable(None))), replace);
    // The usual step would offer a restart with the old volume.
    assert_eq!(step(|it| hide(it, 1, MissingReportReason::NotAdmitted)), replace);
    let fenced: Fault = |it| report(it, 3).superseded_by = Some(NodeId(1));
    assert_eq!(step(fenced), Some(RecommendedAction::LiftFences { nodes: nodes([3]), by: first }));
    let replaced: Fault = |it| {
        for node in [2, 3] {
            group(it, node).members.remove(0);
            report(it, node).peers.remove(0);
        }
    };
    assert_eq!(step(replaced), Some(StopRemoved { nodes: nodes([1]), by: None }));
}

#[test]
fn a_node_that_has_fenced_itself_is_told_to_rejoin_the_original_cluster() {
    let split = |it: &mut ClusterObservations| {
        recover(it, false);
        report(it, 1).superseded_by = Some(NodeId(2));
    };
    let rejoin = RecommendedAction::Rejoin { nodes: nodes([1]), by: NodeId(2) };
    let alone = verdict(&[Voter; 3], |it| {
        split(it);
        it.members.truncate(1);
    });
    assert_eq!((alone.state, alone.step()), (NoQuorum, Some(&rejoin)));
    assert_eq!(alone.summary(), "this cluster was replaced, and accepts no writes");
    let all = verdict(&[Voter; 3], split);
    assert_eq!((all.state, all.step()), (Degraded, Some(&rejoin)));
    assert!(all.summary().contains("it runs a second cluster"), "{all}");
}
