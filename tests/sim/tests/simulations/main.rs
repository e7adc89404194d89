//! Whole simulation runs and explorations. Unlike unit tests, these use the optimised simulator.

#[cfg(test)]
mod core_alone;
#[cfg(test)]
mod explore;

use core::ops::Range;

use blockraft_sim::active_mutation::ActiveMutation;
use blockraft_sim::campaign::{Campaign, Times};
use blockraft_sim::catch_up::{Backlog, catch_up};
use blockraft_sim::coverage::CoveragePoint;
use blockraft_sim::fault::Fault;
use blockraft_sim::limits::Limits;
use blockraft_sim::run::run;
use blockraft_sim::setbacks;
use blockraft_sim::trace::Lines;
use blockraft_test_inputs::sized;

/// The test of restore points demands these marks.
const OF_POINTS: [CoveragePoint; 2] = [CoveragePoint::PointsExpired, CoveragePoint::TakenOverFromIncrement];

fn campaign(from: u64, to: u64, times: Times) -> Campaign {
    let limits = Limits::default();
    let mutation = ActiveMutation::default();
    Campaign { from, to, within: None, threads: 2, limits, mutation, times }
}

/// Runs the first `batch` seeds twice. Further batches run once, and only until each of `marks` is met and each of
/// `faults` has struck.
#[track_caller]
fn check_twice(limits: Limits, seeds: Range<u64>, batch: usize, marks: &[CoveragePoint], faults: &[Fault]) {
    let mut marks = marks.to_vec();
    let mut faults = faults.to_vec();
    for from in seeds.clone().step_by(batch) {
        let to = seeds.end.min(from + batch as u64);
        let times = if from == seeds.start { Times::Twice } else { Times::Once };
        let sum = Campaign { limits, ..campaign(from, to, times) }.run(|_| {});
        assert_eq!(sum.failures, []);
        marks.retain(|mark| sum.coverage.count(*mark) == 0);
        faults.retain(|fault| sum.struck[*fault as usize] == 0);
        if marks.is_empty() && faults.is_empty() {
            break;
        }
    }
    assert!(marks.is_empty() && faults.is_empty(), "the seeds {seeds:?} miss {marks:?} and the faults {faults:?}");
}

#[test]
fn the_first_ten_seeds_violate_no_invariant() {
    let sum = campaign(0, 10, Times::Once).run(|_| {});
    assert_eq!(sum.failures, []);
    assert_eq!(sum.seeds, 10);
}

#[test]
fn sixty_more_seeds_violate_no_invariant_and_meet_most_situations() {
    let sum = campaign(10, 70, Times::Once).run(|_| {});
    assert_eq!(sum.failures, []);
    assert_eq!(sum.seeds, 60);
    let has_own_test = |mark: &CoveragePoint| OF_POINTS.contains(mark) || mark.needs_owners() || mark.needs_uploads();
    let missing: Vec<&str> = sum.missing().filter(|mark| !has_own_test(mark)).map(CoveragePoint::name).collect();
    assert!(missing.len() < 12, "{missing:?}");
    assert!(sum.committed > 1_000, "{sum:?}");
}

#[test]
fn no_invariant_is_broken_in_runs_with_a_bucket_and_each_takes_the_same_way_twice() {
    let limits = Limits { bucket: true, ..Limits::default() };
    let marks = [
        CoveragePoint::Packed,
        CoveragePoint::Evicted,
        CoveragePoint::ColdRead,
        CoveragePoint::PackRemoved,
        CoveragePoint::Purged,
    ];
    check_twice(limits, 0..14, sized(2, 14), &marks, &[]);
}

#[test]
fn each_restore_point_has_the_state_at_its_position() {
    let limits = Limits { bucket: true, keeper: true, ..Limits::default() };
    assert_eq!(Campaign { limits, ..campaign(35, sized(39, 51), Times::Once) }.run(|_| {}).failures, []);
    let sum = Campaign { limits: Limits { plain: true, ..limits }, ..campaign(26, 27, Times::Once) }.run(|_| {});
    assert_eq!(sum.failures, []);
    for mark in OF_POINTS {
        assert!(sum.coverage.count(mark) > 0, "{mark:?}");
    }
}

#[test]
fn no_invariant_is_broken_in_runs_with_a_keeper_and_each_takes_the_same_way_twice() {
    let limits = Limits { keeper: true, ..Limits::default() };
    let marks = [
        CoveragePoint::KeeperFilled,
        CoveragePoint::KeeperReleased,
        CoveragePoint::KeeperReplaced,
        CoveragePoint::KeeperMeasured,
        CoveragePoint::SparedForPin,
        CoveragePoint::MfsCommitted,
    ];
    check_twice(limits, 20..30, sized(2, 10), &marks, &[]);
}

#[test]
fn no_invariant_is_broken_in_runs_with_owners_and_each_takes_the_same_way_twice() {
    let limits = Limits { owners: true, ..Limits::default() };
    // Busy runs, and one with a refund.
    let busy = sized(Times::Once, Times::Twice);
    let sums = [(13, busy), (11, busy), (1, Times::Twice)]
        .map(|(seed, times)| Campaign { limits, ..campaign(seed, seed + 1, times) }.run(|_| {}));
    for sum in &sums {
        assert_eq!(sum.failures, []);
    }
    for mark in CoveragePoint::ALL.iter().filter(|mark| mark.needs_owners()) {
        assert!(sums.iter().any(|sum| sum.coverage.count(*mark) > 0), "{mark:?}");
    }
}

#[test]
fn a_default_run_can_have_owners_late_notices_and_a_lingering_leader() {
    let sums = [170, 35_026].map(|seed| campaign(seed, seed + 1, Times::Once).run(|_| {}));
    for sum in &sums {
        assert_eq!(sum.failures, []);
    }
    for mark in [
        CoveragePoint::UploadOverQuota,
        CoveragePoint::PinExpired,
        CoveragePoint::AppliedNoticedLate,
        CoveragePoint::DeposedChangedBucket,
        CoveragePoint::DeposedChangedPin,
    ] {
        assert!(sums.iter().any(|sum| sum.coverage.count(mark) > 0), "{mark:?}");
    }
}

#[test]
fn a_restart_with_many_deleted_blocks_in_the_log_keeps_the_staging_limit() {
    assert_eq!(campaign(1_520_290, 1_520_291, Times::Once).run(|_| {}).failures, []);
}

#[test]
fn a_shutdown_that_outlasts_the_faults_ends_before_the_final_reads() {
    assert_eq!(campaign(1_500_334, 1_500_335, Times::Once).run(|_| {}).failures, []);
}

#[test]
fn a_seed_takes_the_same_way_each_time() {
    check_twice(Limits::default(), 200..220, sized(4, 20), &[], &[Fault::PowerCut, Fault::Shutdown]);
    let told = run(207, &Limits::default(), ActiveMutation::default(), Lines::Kept);
    let untold = run(207, &Limits::default(), ActiveMutation::default(), Lines::Dropped);
    assert_eq!(told.hash, untold.hash, "telling what happens changes nothing");
}

/// Every build of the same sources, with or without optimisation, has to give the same hashes.
///
/// A change of the nodes' behaviour or of the draws rightly changes the hashes. Then copy the hashes shown by this
/// test, after `cargo xtask sim --seed 12` and `cargo run --release -p blockraft-sim -- --seed 12` have shown the same
/// hash.
#[test]
fn a_seed_takes_the_same_way_on_every_build() {
    let hash = |seed| run(seed, &Limits::default(), ActiveMutation::default(), Lines::Dropped).hash;
    let small = hash(1);
    let large = hash(12);
    assert_eq!(format!("{small:016x} {large:016x}"), "746ba307ef12e9fe e0f7ea742bf46a81");
    let kept = run(3, &Limits { keeper: true, ..Limits::default() }, ActiveMutation::default(), Lines::Dropped);
    assert_eq!(format!("{:016x}", kept.hash), "2f29512ee7d623c1", "with `--keeper --seed 3`");
}

#[test]
fn faults_that_are_left_out_dont_strike() {
    let limits = Limits {
        without: Fault::ALL.into_iter().fold(Default::default(), |all, fault| all.with(fault)),
        ..Limits::default()
    };
    let report = run(3, &limits, ActiveMutation::default(), Lines::Dropped);
    assert_eq!(report.violation, None);
    assert!(report.struck.iter().all(|count| *count == 0), "{:?}", report.struck);
}

/// Negative controls: these checkers report a bug even before any damage.
#[cfg(mutations)]
#[test]
fn a_proof_of_a_contradiction_or_an_early_receipt_is_a_violation() {
    use blockraft_sim::invariant::Invariant;

    let limits = Limits { plain: true, ..Limits::default() };
    for (bug, invariant, text) in [
        ("CommitBeyondProof", Invariant::NoAlarm, ""),
        ("ReceiptBeforeDurability", Invariant::PromisesAreDurable, "gives a receipt"),
    ] {
        let violation = |seed| run(seed, &limits, ActiveMutation::bug(bug), Lines::Dropped).violation;
        assert!(
            (0..20)
                .filter_map(violation)
                .any(|violation| violation.invariant == invariant && violation.what.contains(text)),
            "{bug}"
        );
    }
}

/// Runs that spend little time before their scenario.
fn short_runs() -> Limits {
    Limits { fault_duration: Some(1_000), clients: Some(1), plain: true, ..Limits::default() }
}

#[test]
fn scenarios_violate_no_invariant_and_each_takes_the_same_way_twice() {
    let marks = [CoveragePoint::RefusedAsRemoved, CoveragePoint::StopAllowed, CoveragePoint::StopRefused];
    check_twice(short_runs(), 24..44, sized(4, 20), &marks, &Fault::OF_SCENARIOS);
}

/// Negative controls for the invariants of scenarios.
#[cfg(mutations)]
#[test]
fn an_ignored_fence_a_wrong_permission_to_stop_or_an_admitted_clone_is_a_violation() {
    use blockraft_sim::invariant::Invariant;

    for (bug, invariant, text) in [
        ("FenceIgnored", Invariant::RemovedAcknowledgesNothing, "acknowledges a new write"),
        ("FenceNotStored", Invariant::RemovedAcknowledgesNothing, "acknowledges a new write"),
        ("StopIgnoresMissingCopies", Invariant::AllowedStopIsSafe, "a block can't be read"),
        ("StopIgnoresQuorum", Invariant::AllowedStopIsSafe, "no write succeeds"),
        ("StartSkipsSearch", Invariant::NothingLost, "is called healthy"),
        ("CloneAdmitted", Invariant::CloneExits, ""),
    ] {
        let violation = |seed| run(seed, &short_runs(), ActiveMutation::bug(bug), Lines::Dropped).violation;
        assert!(
            (0..200)
                .filter_map(violation)
                .any(|violation| violation.invariant == invariant && violation.what.contains(text)),
            "{bug}"
        );
    }
}

/// Short runs that all end with the scenario of uploads.
fn runs_with_uploads() -> Limits {
    let without = Fault::OF_SCENARIOS.into_iter().fold(Limits::default().without, |all, fault| all.with(fault));
    Limits { without, nodes: Some(3), ..short_runs() }
}

#[test]
fn interrupted_uploads_violate_no_invariant_and_each_run_takes_the_same_way_twice() {
    let marks = Vec::from_iter(CoveragePoint::ALL.iter().copied().filter(|mark| mark.needs_uploads()));
    check_twice(runs_with_uploads(), 0..10, sized(2, 10), &marks, &[]);
}

/// Negative controls for the invariants of uploads.
#[cfg(mutations)]
#[test]
fn a_missing_refund_a_missing_acknowledgement_or_a_refusal_for_delayed_garbage_is_a_violation() {
    use blockraft_sim::invariant::Invariant;

    for (bug, invariant, text) in [
        ("AbandonedUploadStaysCharged", Invariant::UsageIsTrue, "pays too much"),
        ("UploadNotAcknowledged", Invariant::UsageIsTrue, "pays too little"),
        ("DelayedGarbageRefusesUpload", Invariant::UploadWithinQuotaIsAccepted, ""),
    ] {
        let violation = |seed| run(seed, &runs_with_uploads(), ActiveMutation::bug(bug), Lines::Dropped).violation;
        assert!(
            (0..20)
                .filter_map(violation)
                .any(|violation| violation.invariant == invariant && violation.what.contains(text)),
            "{bug}"
        );
    }
}

#[test]
fn a_node_that_joins_and_loses_its_power_is_sent_hardly_anything_twice() {
    let mut beyond = 0;
    let mut state_bytes = 0;
    // Bytes on their way at the power cut are sent again, and their number depends on the moment.
    for cut_permille in (900..940).step_by(4) {
        let caught = catch_up(Backlog { blocks: 1_200, block_bytes: 16_384, cut_permille }, |_| {});
        let caught = caught.expect("no law is broken");
        beyond += caught.sent_bytes - caught.state_bytes;
        state_bytes += caught.state_bytes;
        assert!(caught.state_bytes * 9 / 10 <= caught.sent_before_cut, "{caught:?}");
        assert!(caught.held_bytes_max < 64 << 20, "{caught:?}");
    }
    // With small blocks, names and positions are a part of the excess.
    assert!(beyond * 50 < state_bytes, "{beyond} bytes beyond {state_bytes}");
}

#[test]
fn a_small_follower_catches_up_after_deletes_also_through_power_cuts() {
    setbacks::small_follower();
}

#[test]
fn a_follower_that_is_too_small_keeps_its_blocks_and_asks_for_little() {
    setbacks::too_small_follower();
}

#[test]
fn a_join_under_writes_passes_rotten_blocks_and_waits_for_a_member_that_is_away() {
    setbacks::join_with_rotten_blocks();
}
