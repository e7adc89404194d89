use core::pin::pin;
use core::time::Duration;
use std::io::{self, Write};
use std::sync::Arc;

use blockraft_protocol::client::PutStageLatencies;
use parking_lot::Mutex;
use tokio::time::timeout;
use tracing::Level;

use super::{PutTimer, TRACE_INTERVAL, buckets_in_words, in_words, trace_minutes};

#[test]
fn each_stage_has_its_own_times_and_fits_the_wire() {
    let timer = PutTimer::default();
    timer.entry.add(Duration::from_millis(4), 1);
    timer.entry.add(Duration::MAX, 1);
    let PutStageLatencies { stages } = timer.times();
    let counted: Vec<(&str, u64)> = stages.iter().map(|stage| (stage.stage.as_str(), stage.times.count())).collect();
    let expected =
        [("put", 0), ("room", 0), ("copies", 0), ("entry", 2), ("block_write", 0), ("log_write", 0), ("hash", 0)];
    assert_eq!(counted, expected);
    PutStageLatencies { stages }.encode().unwrap();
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

#[tokio::test(start_paused = true)]
async fn the_trace_has_the_times_of_each_minute_with_puts() {
    let trace = Trace::default();
    let writer = trace.clone();
    let subscriber = tracing_subscriber::fmt().with_max_level(Level::DEBUG).with_ansi(false).with_target(false);
    let _traced =
        tracing::subscriber::set_default(subscriber.without_time().with_writer(move || writer.clone()).finish());
    let timer = PutTimer::default();
    let mut minutes = pin!(trace_minutes(&timer));
    // Each later wait includes the end of one minute.
    timeout(TRACE_INTERVAL / 2, &mut minutes).await.unwrap_err();

    let minutes_and_lines: [(u64, u64, &[&str]); 3] = [
        (1_000, 3, &["INFO put_times put=1.0/1.0ms puts=3", "DEBUG put_histogram 1.024ms=3 stage=put"]),
        (1_000, 0, &[]),
        (8_000, 2, &["INFO put_times put=8.2/8.2ms puts=2", "DEBUG put_histogram 8.192ms=2 stage=put"]),
    ];
    for (micros, puts, expected) in minutes_and_lines {
        timer.put.add(Duration::from_micros(micros), puts);
        timeout(TRACE_INTERVAL, &mut minutes).await.unwrap_err();
        let text = String::from_utf8(core::mem::take(&mut *trace.0.lock())).unwrap();
        assert_eq!(text.lines().map(str::trim).collect::<Vec<_>>(), expected);
    }
}

/// The bytes that a subscriber has written.
#[derive(Clone, Default)]
struct Trace(Arc<Mutex<Vec<u8>>>);

impl Write for Trace {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
