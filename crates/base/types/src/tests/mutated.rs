//! Mutated memberships.

use alloc::borrow::ToOwned;

use blockraft_test_inputs::check_parser;

use crate::{Incarnation, Membership, NodeId};

#[test]
fn mutated_memberships_have_one_encoding() {
    let member = |id: u8| (NodeId(id.into()), Incarnation::from_bytes([id; 16]));
    let plain = Membership::of_voters([member(1), member(2)]);
    let joint = Membership {
        outgoing: [member(1)].into(),
        learners: [member(9)].into(),
        removed_through: Some(NodeId(7)),
        addresses: [(NodeId(2), "b:1".to_owned()), (NodeId(9), "[::1]:4001".to_owned())].into(),
        ..plain.clone()
    };
    check_parser(&[plain.encode(), joint.encode()], |bytes| {
        let Ok(membership) = Membership::decode(bytes) else { return false };
        assert_eq!(membership.encode(), bytes);
        assert!(membership.members().all(|(node, _)| node <= membership.next_id() && !membership.is_removed(node)));
        true
    });
}
