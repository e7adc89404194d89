//! Generated workloads, and the service that a group must give under them.

mod checker;
mod run;
mod workload;

use std::collections::BTreeMap;

use blockraft_test_inputs::{replay_hint, rounds, seeds};
use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::error::ErrorKind;
use crate::tests::service::checker::{Exemption, Violation, check};
use crate::tests::service::run::{Record, run};
use crate::tests::service::workload::{Load, Member, Workload};

#[test]
fn generated_workloads_get_their_service() {
    let mut failed = Vec::new();
    let mut exemptions = BTreeMap::<_, u32>::new();
    let mut needed = BTreeMap::<_, u32>::new();
    for seed in seeds(0..rounds(3, 200)) {
        let mut rng = StdRng::seed_from_u64(seed);
        let workload = Workload::draw(&mut rng);
        println!("{}\n{workload:.4?}", replay_hint(seed));
        let verdict = check(&workload, &run(&workload, &mut rng));
        verdict.exemptions.iter().for_each(|exemption| *exemptions.entry(*exemption).or_default() += 1);
        verdict.needed.iter().for_each(|exemption| *needed.entry(*exemption).or_default() += 1);
        if !verdict.violations.is_empty() {
            println!("violated: {:?}", verdict.violations);
            failed.push(seed);
        }
    }
    println!("exemptions: {exemptions:?}, of which needed: {needed:?}");
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
}

#[test]
pub(super) fn a_slower_majority_sets_the_pace() {
    assert_served(&plain(&[(0.002, 0.8), (0.008, 0.1), (0.008, 0.1)]));
}

#[test]
pub(super) fn a_slow_member_refuses_the_calls_that_it_would_serve_too_late() {
    assert_served(&plain(&[(0.004, 0.3), (0.004, 0.3), (0.005, 0.4)]));
}

#[test]
pub(super) fn a_distant_writer_can_use_the_whole_capacity() {
    let mut workload = plain(&[(0.004, 0.0), (0.004, 0.0), (0.004, 0.0), (0.004, 0.0), (0.004, 1.0)]);
    workload.members.iter_mut().for_each(|member| member.delay = 0.05);
    assert_served(&workload);
}

#[test]
pub(super) fn a_slower_member_shares_its_fixed_cost_among_commits() {
    let mut workload = plain(&[(0.002, 0.8), (0.002, 0.0), (0.0024, 0.2)]);
    workload.members[2].fixed = 0.03;
    let record = run(&workload, &mut StdRng::seed_from_u64(0));
    assert_eq!(record.periods[0].calls.iter().filter(|call| call.result.is_err()).count(), 0);
}

#[test]
pub(super) fn a_nearby_writer_pays_a_high_fixed_cost_once_per_window() {
    let mut workload = plain(&[(0.005, 1.0)]);
    workload.members[0].fixed = 0.11;
    assert_served(&workload);
}

#[test]
fn a_fast_writer_of_large_calls_keeps_a_slower_majority_busy() {
    let mut workload = plain(&[(0.0033, 0.0), (0.0034, 1.0), (0.0093, 0.0), (0.013, 0.0), (0.0051, 0.0)]);
    for member in &mut workload.members {
        member.fixed = 10.0 * member.per_command;
        member.delay = 0.022;
    }
    assert_served(&Workload { call_sizes: vec![17], ..workload });
}

#[test]
pub(super) fn a_distant_fast_writer_keeps_a_slower_majority_busy() {
    let mut workload = plain(&[(0.0067, 0.0), (0.0026, 1.0), (0.0072, 0.0)]);
    workload.members.iter_mut().for_each(|member| member.delay = 0.04);
    for call_size in [30, 35] {
        workload.call_sizes = vec![call_size];
        assert_served(&workload);
    }
}

#[test]
fn a_small_writer_with_one_batch_gets_its_share_beside_a_large_writer() {
    let mut workload = plain(&[(0.0059, 0.17), (0.0059, 0.0), (0.0059, 0.0), (0.0059, 0.0), (0.0059, 0.83)]);
    for (member, delay) in workload.members.iter_mut().zip([0.045, 0.029, 0.061, 0.05, 0.064]) {
        member.fixed = 0.069;
        member.delay = delay;
    }
    assert_served(&Workload { timeout: 3.0, heartbeat: 0.09, call_sizes: vec![9], leader_task: 0.65, ..workload });
}

#[test]
fn the_larger_of_two_writers_sends_one_batch_if_the_other_fills_its_trip() {
    let mut workload = plain(&[(0.0221, 0.58), (0.0619, 0.42), (0.0877, 0.0)]);
    for (member, delay) in workload.members.iter_mut().zip([0.075, 0.059, 0.065]) {
        member.fixed = 4.7 * member.per_command;
        member.delay = delay;
    }
    assert_served(&Workload { timeout: 3.0, heartbeat: 0.15, burst_period: Some(1.475), ..workload });
}

#[test]
fn a_pause_of_the_only_writer_does_not_pass_for_a_fixed_cost() {
    let mut workload = plain(&[(0.0056, 0.0), (0.0186, 0.0), (0.0056, 1.0)]);
    for member in &mut workload.members {
        member.fixed = 3.8 * member.per_command;
        member.delay = 0.052;
    }
    workload.call_sizes = vec![23, 17, 2];
    workload.loads = [Load::Double, Load::Half];
    assert_served(&Workload { timeout: 2.0, heartbeat: 0.06, leader_task: 0.27, ..workload });
}

#[test]
fn a_leader_task_excuses_starvation_only_at_a_leader_that_a_quorum_outpaces() {
    let workload = Workload { leader_task: 0.05, ..plain(&[(0.01, 1.0 / 3.0); 3]) };
    let record = run(&workload, &mut StdRng::seed_from_u64(0));
    let leader = record.periods[1].leader;
    let is_noticed = |workload: &Workload, starved: usize| {
        let mut record = record.clone();
        let calls = record.periods[1].calls.iter_mut().filter(|call| call.member == starved);
        calls.for_each(|call| call.result = Err(ErrorKind::Unavailable));
        check(workload, &record).violations.iter().any(|(violation, _)| *violation == Violation::Starvation)
    };
    assert!(!is_noticed(&workload, leader));
    assert!(is_noticed(&workload, (leader + 1) % 3));
    let mut members = workload.members.clone();
    members[(leader + 1) % 3].per_command *= 2.0;
    assert!(is_noticed(&Workload { members, ..workload }, leader));
}

#[test]
fn large_calls_at_all_members_share_one_limit() {
    assert_served(&Workload { call_sizes: vec![12], ..plain(&[(0.004, 0.2); 5]) });
}

#[test]
fn the_checker_notices_each_violation() {
    let workload = plain(&[(0.01, 0.1), (0.01, 0.45), (0.01, 0.45)]);
    let record = run(&workload, &mut StdRng::seed_from_u64(0));
    let found = |damage: fn(&mut Record)| {
        let mut record = record.clone();
        damage(&mut record);
        Vec::from_iter(check(&workload, &record).violations.into_iter().map(|(violation, _)| violation))
    };
    fn fail(record: &mut Record, kind: ErrorKind, is_chosen: fn(usize, usize) -> bool) {
        let calls = record.periods[1].calls.iter_mut().enumerate();
        calls.filter(|(index, call)| is_chosen(*index, call.member)).for_each(|(_, call)| call.result = Err(kind));
    }
    assert_eq!(found(|_| {}), []);
    assert_eq!(
        found(|record| record.periods[0].calls[0].result = Err(ErrorKind::Unavailable)),
        [Violation::FailedCall]
    );
    assert_eq!(found(|record| record.periods[0].elections = 1), [Violation::Election]);
    assert_eq!(found(|record| record.outage = Some(2.1)), [Violation::LongOutage]);
    assert_eq!(
        found(|record| fail(record, ErrorKind::Unknown, |call, _| call % 50 == 0)),
        [Violation::UnknownOutcomes]
    );
    assert!(
        found(|record| fail(record, ErrorKind::Unavailable, |call, _| call % 3 == 0))
            .contains(&Violation::LowThroughput)
    );
    assert!(
        found(|record| fail(record, ErrorKind::Unavailable, |_, member| member == 0)).contains(&Violation::Starvation)
    );
}

/// Nearby members, each with its time for a command and its share of a steady load.
fn plain(members: &[(f64, f64)]) -> Workload {
    let member = |&(per_command, share): &(f64, f64)| Member { fixed: 0.0, per_command, delay: 0.001, share };
    Workload {
        timeout: 1.0,
        heartbeat: 0.05,
        members: members.iter().map(member).collect(),
        call_sizes: vec![2],
        burst_period: None,
        leader_task: 0.0,
        pause: 0.0,
        loads: [Load::Half, Load::Double],
        crashes: true,
    }
}

fn assert_served(workload: &Workload) {
    let verdict = check(workload, &run(workload, &mut StdRng::seed_from_u64(0)));
    assert_eq!(verdict.violations, []);
    assert!(!verdict.needed.contains(&Exemption::LaggingMember), "1 % or more of the calls ended as `Unknown`");
}
