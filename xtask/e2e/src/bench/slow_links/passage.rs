//! The results of the commands over a line.

use core::fmt::Write as _;
use std::time::Duration;
use xtask::live::number_format;

use crate::bench::slow_links::between::Between;
use crate::bench::slow_links::line::Line;

/// A row of the table: all commands over a line.
#[derive(Clone, Debug)]
pub(crate) struct Passage {
    name: String,
    kbit_per_second: Option<u64>,
    trips: Vec<Trip>,
}

/// A command and its result.
#[derive(Clone, Debug)]
pub(crate) struct Trip {
    /// The name, such as `put of 4 blocks`.
    pub(crate) name: String,
    pub(crate) bytes: u64,
    pub(crate) time: Duration,
    /// The error message, if the command failed.
    pub(crate) failure: Option<String>,
}

impl Passage {
    pub(crate) fn new(between: Between, line: &Line) -> Self {
        let name = format!("{} {}", line.name, between.words());
        Self { name, kbit_per_second: line.kbit_per_second, trips: Vec::new() }
    }

    pub(crate) fn push(&mut self, trip: Trip) {
        self.trips.push(trip);
    }

    /// A sentence for each failed command.
    pub(crate) fn failures(&self) -> impl Iterator<Item = String> {
        self.trips.iter().filter_map(|trip| {
            let failure = trip.failure.as_ref()?;
            Some(format!("{}: the {} failed after {}: {failure}", self.name, trip.name, number_format::time(trip.time)))
        })
    }
}

impl Trip {
    fn megabit_per_second(&self) -> f64 {
        self.bytes as f64 * 8.0 / 1e6 / self.time.as_secs_f64()
    }
}

/// The rows as text for people.
pub(crate) fn table(passages: &[Passage]) -> String {
    let mut text = String::new();
    for Passage { name, kbit_per_second, trips } in passages {
        let limit =
            kbit_per_second.map_or_else(String::new, |kbit| format!(", which carries {} Mbit/s", kbit as f64 / 1e3));
        writeln!(text, "{name}{limit}").expect("writing to a String can't fail");
        for trip in trips {
            let ended = match &trip.failure {
                None => format!("{:>8.2} Mbit/s", trip.megabit_per_second()),
                Some(_) => "FAILED".to_owned(),
            };
            writeln!(text, "  {:<16} {:>10}  {ended}", trip.name, number_format::time(trip.time))
                .expect("writing to a String can't fail");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Passage, Trip, table};
    use crate::bench::slow_links::between::Between;
    use crate::bench::slow_links::line::LINES;

    #[test]
    fn a_row_tells_the_throughput_beside_the_lines_limit_and_what_failed() {
        let narrow = LINES.iter().find(|line| line.name == "2 Mbit/s").unwrap();
        let mut passage = Passage::new(Between::ClientAndNodes, narrow);
        let trip = Trip { name: "put".to_owned(), bytes: 2_000_000, time: Duration::from_secs(10), failure: None };
        passage.push(trip.clone());
        assert_eq!(passage.failures().count(), 0);
        passage.push(Trip { failure: Some("no answer".to_owned()), ..trip });
        let text = table(&[passage.clone()]);
        assert!(text.contains("carries 2 Mbit/s") && text.contains("1.60 Mbit/s") && text.contains("FAILED"), "{text}");
        let failures: Vec<_> = passage.failures().collect();
        assert_eq!(failures, ["2 Mbit/s between client and nodes: the put failed after 10.0 s: no answer"]);
    }
}
