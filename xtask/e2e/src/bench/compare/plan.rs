//! The measurements of a comparison, fitted into the time limit.

use core::fmt;
use std::time::Duration;

use crate::bench::kind::Kind;

/// A kind of load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cell {
    pub(crate) kind: Kind,
    pub(crate) block_bytes: u64,
    pub(crate) clients: u32,
}

/// Each cell has fresh servers of all systems, a warm-up, and rounds that measure every system once.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) cells: Vec<Cell>,
    pub(crate) systems: u32,
    pub(crate) rounds: u32,
    /// How long a measurement takes if there is time enough.
    pub(crate) seconds_max: u64,
    /// How much longer than planned the slowest cell took so far.
    lag: Duration,
}

impl Plan {
    pub(crate) const fn new(cells: Vec<Cell>, systems: u32, rounds: u32, seconds_max: u64) -> Self {
        Self { cells, systems, rounds, seconds_max, lag: Duration::ZERO }
    }

    /// How long each measurement may take, in whole seconds, if the last `cells` cells have `left` together; `None` for
    /// less than a second.
    pub(crate) fn seconds(&self, cells: usize, left: Duration) -> Option<u64> {
        (1..=self.seconds_max).rev().find(|seconds| self.time(cells, *seconds) <= left)
    }

    /// The time for `cells` cells with measurements of `seconds`.
    pub(crate) fn time(&self, cells: usize, seconds: u64) -> Duration {
        let prepared = if self.cells.iter().all(|cell| cell.kind == Kind::Put) { Duration::ZERO } else { PREPARE_TIME };
        let measured = (Duration::from_secs(seconds) + AROUND_TIME + prepared) * self.rounds;
        let cell = START_TIME + (WARM_UP_TIME + measured) * self.systems + self.lag;
        cell * u32::try_from(cells).unwrap_or(u32::MAX)
    }

    /// Records that a cell with measurements of `seconds` took `time`. On a slow disk, the last responses for large
    /// blocks take long.
    pub(crate) fn took(&mut self, seconds: u64, time: Duration) {
        let planned = self.time(1, seconds) - self.lag;
        self.lag = self.lag.max(time.saturating_sub(planned));
    }
}

impl Cell {
    /// The blocks and clients, without the operation.
    pub(crate) fn load(&self) -> String {
        let length = match self.block_bytes {
            bytes if bytes.is_multiple_of(1 << 10) => format!("{} KiB", bytes >> 10),
            bytes => format!("{bytes} B"),
        };
        match self.clients {
            1 => format!("{length}, 1 client"),
            clients => format!("{length}, {clients} clients"),
        }
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            Kind::Put => f.write_str(&self.load()),
            kind => write!(f, "{}, {}", kind.name(), self.load()),
        }
    }
}

/// The approximate time to start and end the servers of a cell.
const START_TIME: Duration = Duration::from_secs(4);

/// The approximate time for a system's warm-up: the election of a leader, and a second of puts.
const WARM_UP_TIME: Duration = Duration::from_secs(2);

/// The approximate time to connect before a measurement, and for the last responses and writes afterwards.
const AROUND_TIME: Duration = Duration::from_millis(1_300);

/// The approximate time to put the blocks for gets or deletes.
const PREPARE_TIME: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Cell, Kind, Plan};

    const CELL: Cell = Cell { kind: Kind::Put, block_bytes: 1 << 18, clients: 16 };

    fn plan(systems: u32, seconds_max: u64) -> Plan {
        Plan::new(vec![CELL; 9], systems, 3, seconds_max)
    }

    #[test]
    fn the_longest_measurements_that_fit_are_taken_and_none_longer_than_asked() {
        let limit = Duration::from_secs(600);
        for systems in 2..=4 {
            let plan = plan(systems, 60);
            let seconds = plan.seconds(9, limit).unwrap();
            assert!(plan.time(9, seconds) <= limit && plan.time(9, seconds + 1) > limit);
        }
        assert_eq!(plan(2, 5).seconds(9, limit), Some(5));
    }

    #[test]
    fn a_plan_without_time_for_a_second_each_is_none() {
        let plan = plan(4, 5);
        let least = plan.time(9, 1);
        assert_eq!(plan.seconds(9, least), Some(1));
        assert_eq!(plan.seconds(9, least - Duration::from_millis(1)), None);
    }

    #[test]
    fn a_cell_that_takes_longer_than_planned_shortens_those_to_come() {
        let mut plan = plan(3, 5);
        let left = plan.time(3, 5);
        assert_eq!(plan.seconds(3, left), Some(5));
        plan.took(5, plan.time(1, 5) + Duration::from_secs(20));
        assert_eq!(plan.seconds(3, left), Some(2));
        plan.took(2, plan.time(1, 2));
        assert_eq!(plan.seconds(3, left), Some(2), "the slowest one counts");
    }

    #[test]
    fn a_cell_tells_what_its_clients_do_unless_they_put() {
        assert_eq!(CELL.to_string(), "256 KiB, 16 clients");
        let small = Cell { kind: Kind::Get, block_bytes: 300, clients: 1 };
        assert_eq!(
            (small.to_string(), small.load()),
            ("get, 300 B, 1 client".to_owned(), "300 B, 1 client".to_owned())
        );
    }
}
