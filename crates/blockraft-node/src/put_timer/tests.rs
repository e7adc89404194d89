use core::time::Duration;

use blockraft_wire::client::PutTimes;

use super::{PutTimer, buckets_in_words, in_words};

#[test]
fn each_stage_has_its_own_times_and_fits_the_wire() {
    let timer = PutTimer::default();
    timer.entry.add(Duration::from_millis(4), 1);
    timer.entry.add(Duration::MAX, 1);
    let PutTimes { stages } = timer.times();
    let counted: Vec<(&str, u64)> = stages.iter().map(|stage| (stage.stage.as_str(), stage.times.count())).collect();
    let expected =
        [("put", 0), ("room", 0), ("copies", 0), ("entry", 2), ("block_write", 0), ("log_write", 0), ("hash", 0)];
    assert_eq!(counted, expected);
    PutTimes { stages }.encode().unwrap();
}

#[test]
fn a_stage_is_told_by_its_histogram_its_median_and_its_slowest() {
    let timer = PutTimer::default();
    timer.put.add(Duration::from_micros(1_000), 100);
    timer.put.add(Duration::from_micros(8_000), 2);
    let put = timer.times().stages.swap_remove(0);
    assert_eq!(buckets_in_words(&put.times), "1.024ms=100 8.192ms=2");
    assert_eq!(in_words(&(put.stage, put.times)), "put=1.0/8.2ms");
}
