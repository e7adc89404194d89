//! Whether node 3 can be removed.

use blockraft_types::{LogIndex, NodeId};

use crate::client::MemberKind::Voter;
use crate::client::{IpnsKeyReport, MissingKey};
use crate::health::MemberRemovalDecision::{LastCopy, Safe, Undecided};
use crate::health::tests::cluster::{LAST, cluster, group, health, report, stop};
use crate::health::{ClusterObservations, MemberRemovalDecision, can_remove};

fn verdict(seen: &ClusterObservations) -> MemberRemovalDecision {
    can_remove(seen, &[NodeId(3)].into(), LAST.index)
}

fn without_swarms() -> ClusterObservations {
    let mut seen = cluster(&[Voter; 3]);
    for node in 1..=3 {
        report(&mut seen, node).keys = Some(IpnsKeyReport::NoSwarm);
    }
    seen
}

fn lose_block(seen: &mut ClusterObservations, node: usize) {
    let health = health(seen, node);
    health.unrepairable = 1;
    health.lacks_copies = true;
    health.unrepairable_digest = Some(7);
}

#[test]
fn a_dead_member_can_be_removed_while_one_other_has_all_blocks() {
    let mut seen = without_swarms();
    stop(&mut seen, 3);
    assert_eq!(verdict(&seen), Safe);
    lose_block(&mut seen, 1);
    assert_eq!(verdict(&seen), Safe);
    group(&mut seen, 2).last_applied.index = LogIndex(29);
    assert_eq!(verdict(&seen), LastCopy("node 3 may have the last good copy of 1 block that node 1 lacks".to_owned()));
}

#[test]
fn a_block_that_the_others_lack_counts_unless_the_member_lacks_it_too() {
    let mut seen = without_swarms();
    lose_block(&mut seen, 1);
    lose_block(&mut seen, 2);
    assert!(matches!(verdict(&seen), LastCopy(_)));
    lose_block(&mut seen, 3);
    assert_eq!(verdict(&seen), Safe);
    stop(&mut seen, 3);
    assert!(matches!(verdict(&seen), LastCopy(_)));
    assert_eq!(can_remove(&seen, &[NodeId(9)].into(), LAST.index), Safe, "node 9 is no member");
}

#[test]
fn members_that_still_search_for_missing_blocks_decide_nothing() {
    let mut seen = without_swarms();
    health(&mut seen, 1).lacks_copies = true;
    health(&mut seen, 2).lacks_copies = true;
    assert_eq!(verdict(&seen), Undecided);
}

#[test]
fn a_key_that_the_others_lack_counts_unless_the_member_lacks_it_too() {
    let lacks = || Some(IpnsKeyReport::Lacks(vec![MissingKey::new("k51".to_owned(), true)]));
    let refusal = LastCopy("node 3 may have the last copy of the key of the IPNS name k51".to_owned());
    let mut seen = without_swarms();
    report(&mut seen, 1).keys = lacks();
    report(&mut seen, 2).keys = lacks();
    report(&mut seen, 3).keys = Some(IpnsKeyReport::Lacks(Vec::new()));
    assert_eq!(verdict(&seen), refusal);
    report(&mut seen, 3).keys = lacks();
    assert_eq!(verdict(&seen), Safe);
    stop(&mut seen, 3);
    assert_eq!(verdict(&seen), refusal);
    report(&mut seen, 2).keys = Some(IpnsKeyReport::Lacks(Vec::new()));
    assert_eq!(verdict(&seen), Safe);
}

#[test]
fn a_member_without_a_key_report_is_not_trusted_to_have_a_key() {
    let lacks = || Some(IpnsKeyReport::Lacks(vec![MissingKey::new("k51".to_owned(), true)]));
    let has_all = || Some(IpnsKeyReport::Lacks(Vec::new()));
    for (reports, expected) in [
        ([None, None, has_all()], Undecided),
        ([None, lacks(), has_all()], Undecided),
        ([None, lacks(), None], Undecided),
        ([None, has_all(), has_all()], Safe),
        ([None, lacks(), lacks()], Safe),
        ([None, Some(IpnsKeyReport::NoSwarm), Some(IpnsKeyReport::NoSwarm)], Safe),
    ] {
        let mut seen = without_swarms();
        for (node, keys) in (1..).zip(&reports) {
            report(&mut seen, node).keys.clone_from(keys);
        }
        assert_eq!(verdict(&seen), expected, "{reports:?}");
    }
}
