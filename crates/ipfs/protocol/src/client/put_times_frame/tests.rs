use core::time::Duration;

use blockraft_types::Position;

use super::{Histogram, PutStageDurations, PutStageLatencies, PutTimesRequest, STAGE_BYTES_MAX, STAGES_MAX};
use crate::client::{GiveUpReason, Operation, Refusal, Request, Response};

fn histogram(times: impl IntoIterator<Item = Duration>) -> Histogram {
    let mut counts = vec![0; Histogram::STEPS];
    times.into_iter().for_each(|time| counts[Histogram::step_of(time)] += 1);
    Histogram { counts }
}

#[test]
fn every_time_is_within_its_step_and_beyond_the_one_before() {
    for micros in (1..5_000).chain([1 << 20, (1 << 20) + 1, 3 << 29]) {
        let step = Histogram::step_of(Duration::from_micros(micros));
        let bound = |step: usize| 2_f64.powf(step as f64 / 2.0);
        assert!(micros as f64 <= bound(step + 1) && bound(step) <= micros as f64, "{micros} in {step}");
    }
    assert_eq!(Histogram::step_of(Duration::ZERO), 0);
    assert_eq!(Histogram::step_of(Duration::MAX), Histogram::STEPS - 1);
}

#[test]
fn quantiles_are_within_half_an_octave() {
    let times = histogram((1..=100).map(Duration::from_millis));
    for (share, ms) in [(0.5, 50.0), (0.99, 99.0)] {
        let found = times.quantile(share).as_secs_f64() * 1e3;
        assert!((ms..ms * 1.42).contains(&found), "{share}: {found}");
    }
    assert_eq!(Histogram::default().quantile(0.5), Duration::ZERO);
}

#[test]
fn what_was_counted_before_is_left_out() {
    let before = histogram([Duration::from_secs(1)]);
    let after = histogram([Duration::from_secs(1), Duration::from_millis(1)]);
    assert_eq!(after.since(&before), histogram([Duration::from_millis(1)]));
    assert_eq!(after.since(&Histogram::default()).count(), 2);
}

#[test]
fn request_and_result_are_read_by_their_own_types_alone() {
    let (head, tail) = PutTimesRequest.encode().unwrap().into_parts();
    PutTimesRequest::decode_parts(head.clone(), tail.clone()).unwrap();
    Request::decode_parts(head, tail).unwrap_err();
    let status = Request { position: Position::ZERO, operation: Operation::Status };
    let (head, tail) = status.encode().unwrap().into_parts();
    PutTimesRequest::decode_parts(head, tail).unwrap_err();

    let stage = PutStageDurations { stage: "entry".to_owned(), times: histogram([Duration::from_millis(3)]) };
    let times = PutStageLatencies { stages: vec![stage] };
    let (head, tail) = times.encode().unwrap().into_parts();
    assert_eq!(PutStageLatencies::decode_parts(head.clone(), tail.clone()).unwrap(), times);
    Response::decode_parts(head, tail).unwrap_err();
    let refused = Response::Refused(Refusal::GiveUp { reason: GiveUpReason::Malformed });
    let (head, tail) = refused.encode().unwrap().into_parts();
    PutStageLatencies::decode_parts(head, tail).unwrap_err();
}

#[test]
fn a_result_has_its_bounds() {
    let stage =
        |bytes, steps| PutStageDurations { stage: "x".repeat(bytes), times: Histogram { counts: vec![1; steps] } };
    let result = |stages| PutStageLatencies { stages }.encode();
    assert!(result(vec![stage(STAGE_BYTES_MAX, Histogram::STEPS); STAGES_MAX]).is_ok());
    assert!(result(vec![stage(1, 1); STAGES_MAX + 1]).is_err());
    assert!(result(vec![stage(STAGE_BYTES_MAX + 1, 1)]).is_err());
    assert!(result(vec![stage(1, Histogram::STEPS + 1)]).is_err());
}
