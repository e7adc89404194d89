//! Tests of the verdicts among three listed members.

use blockraft_types::Incarnation;

use super::{Bootstrap, BootstrapDecision, BootstrapResponse};

fn volume(number: u8) -> Incarnation {
    Incarnation::from_bytes([number; 16])
}

fn empty(number: u8) -> BootstrapResponse {
    BootstrapResponse::Empty(volume(number))
}

fn last_verdict(own: u8, rounds: &[&[(u8, BootstrapResponse)]]) -> BootstrapDecision<u8> {
    let mut bootstrap = Bootstrap::new(own, volume(own), [1, 2, 3].into());
    let mut verdicts: Vec<_> = rounds.iter().map(|round| bootstrap.decide(&round.iter().copied().collect())).collect();
    verdicts.pop().unwrap()
}

#[test]
fn only_the_first_member_founds_and_only_after_two_equal_rounds_of_all() {
    let all: &[_] = &[(1, empty(1)), (2, empty(2)), (3, empty(3))];
    let some = &all[..2];
    let wiped: &[_] = &[(2, empty(2)), (3, empty(9))];
    assert_eq!(last_verdict(1, &[all, all]), BootstrapDecision::Found([1, 2, 3].map(|id| (id, volume(id))).into()));
    let waits = BootstrapDecision::AwaitMembers { copies: Vec::new() };
    assert_eq!(last_verdict(2, &[all, all]), waits);
    for rounds in [&[all][..], &[some, some], &[all, wiped], &[all, some, all]] {
        assert_eq!(last_verdict(1, rounds), waits, "{rounds:?}");
    }
}

#[test]
fn a_copy_or_a_running_member_prevents_a_new_cluster() {
    let running = |names_us| BootstrapResponse::Running { names_us };
    for (round, verdict) in [
        ([(2, empty(2)), (3, empty(1))], BootstrapDecision::AwaitMembers { copies: vec![3] }),
        ([(2, empty(2)), (3, running(false))], BootstrapDecision::AwaitAdmission),
        ([(2, running(false)), (3, running(true))], BootstrapDecision::Join(3)),
    ] {
        assert_eq!(last_verdict(1, &[&round, &round]), verdict);
    }
}
