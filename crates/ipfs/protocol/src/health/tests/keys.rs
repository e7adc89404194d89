//! IPNS keys that no member has, or only one.

use blockraft_types::NodeId;

use crate::client::MemberKind::Voter;
use crate::client::{IpnsKeyReport, MissingKey};
use crate::health::tests::cluster::{LAST, cluster, report, stop};
use crate::health::{CanStopDecision, ClusterObservations, HealthState, HealthVerdict, RecommendedAction, can_stop};

fn with(reports: [Option<IpnsKeyReport>; 3]) -> ClusterObservations {
    let mut seen = cluster(&[Voter; 3]);
    for (node, keys) in (1..).zip(reports) {
        report(&mut seen, node).keys = keys;
    }
    seen
}

fn lacks(is_published: bool) -> IpnsKeyReport {
    IpnsKeyReport::Lacks(vec![MissingKey::new("k51".to_owned(), is_published)])
}

const HAS_ALL: IpnsKeyReport = IpnsKeyReport::Lacks(Vec::new());

#[test]
fn a_key_is_a_problem_only_if_no_member_can_have_it() {
    let verdict = HealthVerdict::of(&with([lacks(true), IpnsKeyReport::NoSwarm, lacks(true)].map(Some)));
    assert_eq!((verdict.state, verdict.step()), (HealthState::Degraded, Some(&RecommendedAction::ImportKeys)));
    assert_eq!(verdict.summary(), "no responding member has the key of the IPNS name k51");
    assert_eq!(HealthVerdict::of(&with([lacks(false), lacks(false), lacks(true)].map(Some))), verdict);
    for healthy in [[lacks(true), HAS_ALL, lacks(true)].map(Some), [Some(lacks(true)), None, Some(lacks(true))]] {
        assert_eq!(HealthVerdict::of(&with(healthy)).state, HealthState::Healthy);
    }
}

#[test]
fn a_damaged_copy_is_a_problem_until_it_is_repaired() {
    let mut seen = with([HAS_ALL, lacks(true), HAS_ALL].map(Some));
    report(&mut seen, 2).damaged_key = Some("k51".to_owned());
    let verdict = HealthVerdict::of(&seen);
    assert_eq!((verdict.state, verdict.step()), (HealthState::Degraded, Some(&RecommendedAction::RepairKey)));
    assert_eq!(verdict.summary(), "node 2 has a damaged or unreadable key file for the IPNS name k51");

    for node in [1, 3] {
        report(&mut seen, node).keys = Some(lacks(true));
    }
    assert_eq!(HealthVerdict::of(&seen).summary(), "no responding member has the key of the IPNS name k51");
}

#[test]
fn a_full_list_hides_no_lost_key() {
    let full = IpnsKeyReport::Lacks(
        (0..IpnsKeyReport::LACKING_MAX).map(|id| MissingKey::new(id.to_string(), false)).collect(),
    );
    assert!(HealthVerdict::of(&with([full.clone(), lacks(false), full.clone()].map(Some))).summary().ends_with("k51"));
    assert_eq!(HealthVerdict::of(&with([full.clone(), HAS_ALL, full].map(Some))).state, HealthState::Healthy);
}

#[test]
fn a_name_of_several_keys_is_a_problem() {
    let mut seen = with([HAS_ALL; 3].map(Some));
    report(&mut seen, 2).key_conflict = Some("blog".to_owned());
    let verdict = HealthVerdict::of(&seen);
    assert_eq!((verdict.state, verdict.step()), (HealthState::Degraded, Some(&RecommendedAction::RenameKey)));
    assert_eq!(verdict.summary(), "several IPNS keys have the name \"blog\"");
}

#[test]
fn a_member_that_is_down_is_started_before_its_key_is_imported() {
    let mut seen = with([lacks(true), lacks(true), HAS_ALL].map(Some));
    stop(&mut seen, 3);
    let verdict = HealthVerdict::of(&seen);
    assert!(
        matches!(verdict.step(), Some(RecommendedAction::Start { .. })) && verdict.summary().contains("k51"),
        "{verdict}"
    );
}

#[test]
fn the_only_holder_of_a_key_must_wait_if_another_member_can_fetch_it() {
    let verdict = |reports| can_stop(&with(reports), NodeId(1), LAST.index);
    let refusal = verdict([HAS_ALL, lacks(false), IpnsKeyReport::NoSwarm].map(Some));
    assert!(matches!(&refusal, CanStopDecision::NotNow(reasons) if reasons.concat().contains("k51")), "{refusal:?}");
    for allowed in [
        [HAS_ALL, lacks(true), HAS_ALL].map(Some),
        [lacks(true), lacks(true), lacks(true)].map(Some),
        [HAS_ALL, IpnsKeyReport::NoSwarm, IpnsKeyReport::NoSwarm].map(Some),
        [None, Some(lacks(true)), Some(lacks(true))],
    ] {
        assert_eq!(verdict(allowed), CanStopDecision::Yes);
    }
}
