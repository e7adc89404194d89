use blockraft_types::{NodeId, Role, Term};

use super::ForwardRoute;
use crate::status::RoleStatus;

const fn role(role: Role, leader: Option<NodeId>) -> RoleStatus {
    RoleStatus { role, term: Term(4), leader }
}

#[test]
fn a_batch_goes_to_who_leads_in_the_term_that_is_known() {
    let one = NodeId(1);
    let two = NodeId(2);
    assert_eq!(ForwardRoute::of(one, role(Role::Leader, Some(one))), ForwardRoute::Here { term: Term(4) });
    assert_eq!(ForwardRoute::of(one, role(Role::Follower, Some(two))), ForwardRoute::To { leader: two, term: Term(4) });
    assert_eq!(ForwardRoute::of(one, role(Role::Candidate, None)), ForwardRoute::Nowhere);
    // A leader that stepped down may still be recorded as the leader of its term.
    assert_eq!(ForwardRoute::of(one, role(Role::Follower, Some(one))), ForwardRoute::Nowhere);
}
