use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use super::{DroppedLineReporting, LineQueue};

/// An output whose writes each wait for their result from the test.
struct Gated {
    results: Receiver<io::Result<()>>,
    events: Sender<String>,
}

impl Write for Gated {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.results.recv().map_err(io::Error::other)??;
        self.events.send(String::from_utf8_lossy(line).into_owned()).map_err(io::Error::other)?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Fixture {
    queue: Arc<LineQueue>,
    results: Sender<io::Result<()>>,
    /// Written lines and reports of losses.
    events: Receiver<String>,
    lost: Arc<AtomicU64>,
}

impl Fixture {
    fn new(bytes_max: usize) -> Self {
        Self::accepting(0, bytes_max)
    }

    /// The output takes up to `direct_max` bytes of each line without blocking.
    fn accepting(direct_max: usize, bytes_max: usize) -> Self {
        let (results, awaited) = channel();
        let (told, events) = channel();
        let lost = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&lost);
        let output = Gated { results: awaited, events: told.clone() };
        let direct = told.clone();
        let try_write = Box::new(move |line: &[u8]| {
            let accepted = &line[..line.len().min(direct_max)];
            if !accepted.is_empty() {
                direct.send(format!("direct {}", String::from_utf8_lossy(accepted))).unwrap();
            }
            accepted.len()
        });
        let losses = DroppedLineReporting {
            count: Box::new(move || _ = counted.fetch_add(1, Ordering::Relaxed)),
            report: Box::new(move |lines| drop(told.send(format!("{lines} lost")))),
        };
        Self { queue: LineQueue::start(output, try_write, bytes_max, losses).unwrap(), results, events, lost }
    }

    fn allow(&self, writes: usize) {
        (0..writes).for_each(|_| self.results.send(Ok(())).unwrap());
    }

    fn next(&self, count: usize) -> Vec<String> {
        (0..count).map(|_| self.events.recv_timeout(TIMEOUT).unwrap()).collect()
    }
}

#[test]
fn a_working_output_has_every_line_in_order_after_a_drain() {
    let fixture = Fixture::new(1 << 20);
    let lines: Vec<_> = (0..500).map(|number| format!("line {number}")).collect();
    fixture.allow(lines.len());
    lines.iter().for_each(|line| fixture.queue.push(line.as_bytes()));
    fixture.queue.drain(TIMEOUT);
    assert_eq!(fixture.events.try_iter().collect::<Vec<_>>(), lines);
    assert_eq!(fixture.lost.load(Ordering::Relaxed), 0);
}

#[test]
fn a_blocked_output_loses_the_lines_beyond_the_limit_and_reports_them_once() {
    let fixture = Fixture::new(8);
    (10..30).for_each(|number| fixture.queue.push(number.to_string().as_bytes()));
    assert_eq!(fixture.lost.load(Ordering::Relaxed), 16);
    // Returns although nothing was written.
    fixture.queue.drain(Duration::from_secs(3_600));
    fixture.allow(5);
    assert_eq!(fixture.next(5), ["10", "11", "16 lost", "12", "13"]);
    fixture.queue.push(b"again");
    assert_eq!(fixture.next(1), ["again"]);
}

#[test]
fn a_failed_write_is_counted_and_reported_after_the_next_successful_one() {
    let fixture = Fixture::new(100);
    fixture.results.send(Err(io::ErrorKind::StorageFull.into())).unwrap();
    fixture.allow(1);
    fixture.queue.push(b"first");
    fixture.queue.push(b"second");
    assert_eq!(fixture.next(2), ["second", "1 lost"]);
    assert_eq!(fixture.lost.load(Ordering::Relaxed), 1);
}

#[test]
fn a_line_is_written_directly_only_if_nothing_is_queued() {
    let fixture = Fixture::accepting(3, 100);
    ["one", "three", "two"].iter().for_each(|line| fixture.queue.push(line.as_bytes()));
    fixture.allow(2);
    assert_eq!(fixture.next(4), ["direct one", "direct thr", "ee", "two"]);
}

#[test]
fn direct_writes_do_not_hide_a_loss() {
    let fixture = Fixture::accepting(3, 100);
    fixture.results.send(Err(io::ErrorKind::StorageFull.into())).unwrap();
    fixture.allow(1);
    fixture.queue.push(b"three");
    fixture.queue.drain(TIMEOUT);
    fixture.queue.push(b"two");
    assert_eq!(fixture.next(3), ["direct thr", "two", "1 lost"]);
}

const TIMEOUT: Duration = Duration::from_secs(60);
