use std::time::Duration;

use tokio::time::Instant;

use super::{HEADER_BYTES, Line, LineOptions, PAYLOAD_BYTES_MAX};

const PAYLOAD_BYTES: usize = 1_000 - HEADER_BYTES;

/// Sends `count` datagrams at once, and returns the arrival time of each one that isn't lost.
fn burst(options: LineOptions, count: usize) -> Vec<Duration> {
    let mut line = Line::new(options);
    let now = Instant::now();
    (0..count).filter_map(|_| line.carry(now, PAYLOAD_BYTES)).map(|at| at - now).collect()
}

#[test]
fn a_plain_line_changes_nothing_but_drops_what_ethernet_does_not_carry() {
    assert_eq!(burst(LineOptions::default(), 1_000), [Duration::ZERO; 1_000]);
    let mut line = Line::new(LineOptions::default());
    assert!(line.carry(Instant::now(), PAYLOAD_BYTES_MAX).is_some());
    assert!(line.carry(Instant::now(), PAYLOAD_BYTES_MAX + 1).is_none());
}

#[test]
fn bandwidth_spaces_datagrams_and_the_queue_drops_what_is_over_its_bound() {
    let slow = LineOptions { bits_per_second: Some(8_000_000), queue_bytes_max: 50_000, ..LineOptions::default() };
    let times = burst(slow, 80);
    assert_eq!(times.len(), 50);
    for (index, time) in times.iter().enumerate() {
        let expected = Duration::from_millis(index as u64 + 1);
        assert!(time.abs_diff(expected) < Duration::from_micros(1), "datagram {index} after {time:?}");
    }
}

#[test]
fn a_queue_that_was_emptied_takes_as_much_again() {
    let slow = LineOptions { bits_per_second: Some(8_000_000), queue_bytes_max: 10_000, ..LineOptions::default() };
    let mut line = Line::new(slow);
    let begun = Instant::now();
    let mut burst_at = |at: Instant| (0..20).filter(|_| line.carry(at, PAYLOAD_BYTES).is_some()).count();
    assert_eq!((burst_at(begun), burst_at(begun + Duration::from_millis(10))), (10, 10));
}

#[test]
fn jitter_delays_within_its_bound_and_keeps_the_order() {
    let delay = Duration::from_millis(150);
    let jitter = Duration::from_millis(40);
    let times = burst(LineOptions { delay, jitter, ..LineOptions::default() }, 100);
    assert!(times.iter().all(|time| (delay..=delay + jitter).contains(time)), "{times:?}");
    assert!(times.is_sorted() && times.first() < times.last());
}

#[test]
fn loss_takes_its_share_and_the_seed_decides_which() {
    let lossy = |seed| LineOptions { loss: 0.02, jitter: Duration::from_secs(1), seed, ..LineOptions::default() };
    let arrived = burst(lossy(7), 100_000);
    assert!((97_500..98_500).contains(&arrived.len()), "{} arrived", arrived.len());
    assert_eq!(arrived, burst(lossy(7), 100_000));
    assert_ne!(arrived, burst(lossy(8), 100_000));
}
