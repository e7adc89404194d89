//! Members' names in the verdict and in the reasons against a stop.

use blockraft_types::NodeId;

use crate::client::MemberKind::{Learner, Voter};
use crate::health::tests::cluster::{LAST, cluster, lose};
use crate::health::{CanStopDecision, HealthVerdict, MissingReportReason, NodeNames, can_stop_named};

/// Node 2 has no name.
fn names() -> NodeNames {
    [(1, "db-1"), (3, "db-3"), (4, "spare")].map(|(node, name)| (NodeId(node), name.to_owned())).into_iter().collect()
}

#[test]
fn the_verdict_names_members_and_its_commands_keep_the_ids() {
    let mut seen = cluster(&[Voter, Voter, Voter, Learner]);
    let verdict = HealthVerdict::of(&seen).with_names(names());
    assert_eq!(verdict.summary(), "all 4 members are up, and db-1 (node 1) is the leader");

    [3, 4].into_iter().for_each(|node| lose(&mut seen, node, MissingReportReason::Unreachable(None)));
    let verdict = HealthVerdict::of(&seen).with_names(names());
    assert_eq!(verdict.summary(), "db-3 (node 3) does not respond; spare (node 4, a learner) does not respond");
    let step = verdict.next_step.unwrap();
    assert!(step.starts_with("Start db-3 (node 3), or") && step.contains("`blockraft members remove 3`"), "{step}");

    lose(&mut seen, 2, MissingReportReason::Unreachable(None));
    let step = HealthVerdict::of(&seen).with_names(names()).next_step.unwrap();
    assert!(step.starts_with("Start or reconnect node 2 and db-3 (node 3). "), "{step}");
    assert_eq!(HealthVerdict::of(&seen).with_names(NodeNames::default()), HealthVerdict::of(&seen));
}

#[test]
fn the_reasons_against_a_stop_name_members() {
    let mut seen = cluster(&[Voter; 3]);
    lose(&mut seen, 3, MissingReportReason::Unreachable(None));
    let reasons = vec!["db-3 (node 3) does not respond".to_owned()];
    assert_eq!(can_stop_named(&seen, NodeId(1), LAST.index, &names()), CanStopDecision::NotNow(reasons));
}
