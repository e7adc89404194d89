//! The results of a system in a cell, round by round.

use core::fmt::Write as _;

use anyhow::{Result, bail};
use xtask::live::event::Event;

use crate::bench::compare::plan::Cell;
use crate::bench::compare::resource_cost::{COSTS, Cost, Counters, ResourceCost};
use crate::bench::row::Row;
use crate::bench::samples::{Samples, Spread};

/// The results of a comparison.
#[derive(Clone, Debug, Default)]
pub(crate) struct Compared {
    pub(crate) rows: Vec<Row>,
    /// The systems and cells without a result, with the reasons.
    pub(crate) failed: Vec<String>,
}

/// A number for each round.
#[derive(Clone, Debug, Default)]
pub(crate) struct Score {
    pub(crate) name: String,
    /// In blocks per second.
    throughput: Vec<f64>,
    latency_ms: Vec<f64>,
    spent: Vec<ResourceCost>,
    failed: f64,
}

/// The load generator's events in a round, with the counters before and after.
#[derive(Clone, Debug, Default)]
pub(crate) struct Round {
    pub(crate) events: Vec<Event>,
    pub(crate) before: Counters,
    pub(crate) after: Counters,
}

impl Score {
    pub(crate) fn of(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    /// Adds a round. A round without a completed operation is an error.
    pub(crate) fn add(&mut self, Round { events, before, after }: &Round) -> Result<()> {
        let value = |wanted: &str| {
            events.iter().find_map(|event| match event {
                Event::Measured { name, value, .. } if name == wanted => Some(*value),
                _ => None,
            })
        };
        let (Some(throughput), Some(latency_ms)) = (value("throughput"), value("median latency")) else {
            bail!("the load generator told nothing")
        };
        if throughput <= 0.0 {
            bail!("no operation was answered");
        }
        self.throughput.push(throughput);
        self.latency_ms.push(latency_ms);
        self.spent.push(before.until(after, value("acknowledged blocks").unwrap_or(1.0)));
        self.failed += value("puts without acknowledgement").unwrap_or_default();
        Ok(())
    }

    /// The median throughput of the rounds.
    pub(crate) fn median_throughput(&self) -> f64 {
        samples(&self.throughput).spread().map_or(0.0, |spread| spread.median)
    }

    /// The servers' processor time for a GiB of payload, round by round; empty for operations without payload.
    fn cpu_seconds_per_gib(&self, cell: Cell) -> Samples {
        let blocks = f64::from(1 << 30) / cell.block_bytes as f64;
        self.spent.iter().filter(|_| cell.kind.has_payload()).map(|spent| spent.cpu_ms / 1_000.0 * blocks).collect()
    }

    /// A cost of an operation, round by round; empty if the machine doesn't count it.
    fn costs(&self, cost: &Cost) -> Samples {
        self.spent.iter().filter_map(cost.of).collect()
    }

    /// Bytes on the network for a byte of payload, round by round; empty for operations without payload.
    fn wire_bytes(&self, cell: Cell) -> Samples {
        let kib = self.spent.iter().filter_map(|spent| spent.network_kib).filter(|_| cell.kind.has_payload());
        kib.map(|kib| kib * 1_024.0 / cell.block_bytes as f64).collect()
    }
}

/// The scores of a cell as rows for programs.
pub(crate) fn rows(cell: Cell, scores: &[Score]) -> Vec<Row> {
    let of = |score: &Score| {
        let title = format!("{}, {}", cell.load(), score.name);
        let kind = cell.kind.name();
        let throughput = Row::of(format!("{kind} throughput, {title}"), &samples(&score.throughput), "blocks/s");
        let throughput = throughput.map(|row| row.drawn(&format!("{kind}, {}", cell.load()), &score.name));
        let latency = Row::of(format!("median {kind} latency, {title}"), &samples(&score.latency_ms), "ms");
        let failed =
            Row::new(format!("{kind}s without acknowledgement, {title}"), score.failed, "operations").within(0.0);
        let costs = COSTS
            .iter()
            .map(|cost| Row::of(format!("{} for each {kind}, {title}", cost.name), &score.costs(cost), cost.unit));
        let wire = Row::of(format!("{WIRE_BYTES} of a {kind}, {title}"), &score.wire_bytes(cell), "bytes");
        let cpu = Row::of(format!("{CPU_PER_GIB} of {kind}s, {title}"), &score.cpu_seconds_per_gib(cell), "s");
        [throughput, latency, Some(failed), wire, cpu].into_iter().chain(costs).flatten().collect::<Vec<Row>>()
    };
    scores.iter().flat_map(of).collect()
}

/// The scores of a cell as text for people.
pub(crate) fn table(cell: Cell, scores: &[Score]) -> String {
    let width = scores.iter().map(|score| score.name.len()).max().unwrap_or(0).max(cell.to_string().len());
    let mut text = format!("{:<width$}  {:<30}median latency, ms\n", cell.to_string(), "blocks/s");
    for score in scores {
        let throughput = spread(&samples(&score.throughput), 0);
        let latency = spread(&samples(&score.latency_ms), 1);
        write!(text, "{:<width$}  {throughput:<30}{latency}", score.name).expect("writing to a String can't fail");
        if score.failed > 0.0 {
            write!(text, "  {} FAILED", score.failed).expect("writing to a String can't fail");
        }
        text.push('\n');
    }
    write!(text, "{:<width$}", "each costs").expect("writing to a String can't fail");
    for Cost { name, unit, .. } in &COSTS {
        write!(text, "  {:<COST_WIDTH$}", format!("{name}, {unit}")).expect("writing to a String can't fail");
    }
    write!(text, "  {WIRE_BYTES:<COST_WIDTH$}  {CPU_PER_GIB}").expect("writing to a String can't fail");
    for score in scores {
        write!(text, "\n{:<width$}", score.name).expect("writing to a String can't fail");
        for cost in &COSTS {
            let cost =
                score.costs(cost).spread().map_or_else(|| "-".to_owned(), |spread| format!("{:.2}", spread.median));
            write!(text, "  {cost:<COST_WIDTH$}").expect("writing to a String can't fail");
        }
        let wire = spread(&score.wire_bytes(cell), 2);
        let cpu = spread(&score.cpu_seconds_per_gib(cell), 1);
        write!(text, "  {wire:<COST_WIDTH$}  {cpu}").expect("writing to a String can't fail");
    }
    text.push('\n');
    text
}

const WIRE_BYTES: &str = "bytes on the wire per byte";
const CPU_PER_GIB: &str = "processor seconds per GiB";
const COST_WIDTH: usize = 30;

fn samples(values: &[f64]) -> Samples {
    values.iter().copied().collect()
}

/// The median, with the extremes if they differ.
fn spread(samples: &Samples, digits: usize) -> String {
    match samples.spread() {
        None => "-".to_owned(),
        Some(Spread { median, min, max }) if min < max => {
            format!("{median:.digits$} ({min:.digits$} to {max:.digits$})")
        }
        Some(Spread { median, .. }) => format!("{median:.digits$}"),
    }
}

#[cfg(test)]
mod tests {
    use super::{Cell, Event, ResourceCost, Round, Score, rows, table};
    use crate::bench::kind::Kind;

    const CELL: Cell = Cell { kind: Kind::Put, block_bytes: 1 << 10, clients: 16 };

    fn score(name: &str, rounds: &[f64]) -> Score {
        let mut score = Score::of(name);
        for throughput in rounds {
            score.add(&told(*throughput)).unwrap();
        }
        score
    }

    fn told(throughput: f64) -> Round {
        let measured = |name: &str, value| Event::Measured { name: name.to_owned(), value, unit: String::new() };
        let events = vec![measured("throughput", throughput), measured("median latency", 2.0)];
        Round { events, ..Round::default() }
    }

    #[test]
    fn processor_time_is_scaled_to_a_gib_of_payload() {
        let spent = [9.0, 500.0, 250.0].map(|cpu_ms| ResourceCost { cpu_ms, ..ResourceCost::default() });
        let score = Score { spent: spent.to_vec(), ..Score::default() };
        let median = |cell| score.cpu_seconds_per_gib(cell).spread().map(|spread| spread.median);
        assert_eq!(median(Cell { block_bytes: 1 << 20, ..CELL }), Some(256.0));
        assert_eq!(median(Cell { kind: Kind::Delete, ..CELL }), None);
    }

    #[test]
    fn throughput_is_the_median_of_the_rounds_with_its_extremes() {
        let scores = [score("one", &[400.0]), score("other", &[200.0, 100.0, 150.0])];
        let rows = rows(CELL, &scores);
        let row = rows.iter().find(|row| row.name == "put throughput, 1 KiB, 16 clients, other").unwrap();
        assert_eq!((row.value, row.min, row.max), (150.0, Some(100.0), Some(200.0)));
        assert!(table(CELL, &scores).contains("150 (100 to 200)"));
    }

    #[test]
    fn a_round_without_acknowledgements_is_no_result() {
        assert!(Score::of("a").add(&told(0.0)).is_err());
        assert!(Score::of("a").add(&Round::default()).is_err());
        assert!(Score::of("a").add(&told(1.0)).is_ok());
    }
}
