//! Whether a follower of three voters is ready.

use blockraft_types::NodeId;

use crate::client::{Connection, MemberKind, StoreHealth};
use crate::health::ReadinessInputs;
use crate::health::tests::cluster::{cluster, group};

type Fault = fn(&mut ReadinessInputs);

fn check(fault: Fault) -> Result<(), String> {
    let mut facts = ReadinessInputs {
        group: group(&mut cluster(&[MemberKind::Voter; 3]), 3).clone(),
        superseded_by: None,
        store: StoreHealth::Working,
        unwritable: Vec::new(),
        lacks_bucket_alone: false,
        is_replaced: Some(false),
        read: Ok(()),
    };
    fault(&mut facts);
    facts.check()
}

#[test]
fn a_node_that_cannot_serve_says_why() {
    let faults: [(&str, Fault); 8] = [
        ("was removed", |it| it.superseded_by = Some(NodeId(1))),
        ("knows no leader", |it| it.group.leader = None),
        ("disk is full", |it| it.store = StoreHealth::Full),
        ("has stalled", |it| it.store = StoreHealth::Stalled),
        ("can read the bucket", |it| it.lacks_bucket_alone = true),
        ("too slow", |it| it.read = Err("too slow".to_owned())),
        ("was replaced", |it| it.is_replaced = Some(true)),
        ("checking the bucket", |it| it.is_replaced = None),
    ];
    for (reason, fault) in faults {
        assert!(check(fault).is_err_and(|said| said.contains(reason)), "{reason}: {:?}", check(fault));
    }
    assert_eq!(check(|_| {}), Ok(()));
}

#[test]
fn a_full_node_stays_ready_if_the_others_cannot_accept_writes_either() {
    assert_eq!(check(|it| (it.store, it.unwritable) = (StoreHealth::Full, vec![NodeId(2)])), Ok(()));
    assert_eq!(check(|it| (it.store, it.group.members[1].connection) = (StoreHealth::Full, Connection::Down)), Ok(()));
}
