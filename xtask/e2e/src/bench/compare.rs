//! Compares puts and other operations on several systems, measured in turn.

pub(crate) mod block_store;
pub(crate) mod etcd;
mod method;
pub(crate) mod nodes;
mod plan;
mod plot;
mod resource_cost;
mod rounds;
mod score;
pub(crate) mod system_under_test;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::Args;
use xtask::live::number_format;
use xtask::live::programs::Programs;

use crate::bench::compare::etcd::Etcd;
use crate::bench::compare::nodes::Nodes;
use crate::bench::compare::plan::{Cell, Plan};
use crate::bench::compare::rounds::Rounds;
use crate::bench::compare::score::Compared;
use crate::bench::compare::system_under_test::SystemUnderTest;
use crate::bench::kind::Kind;
use crate::bench::stage::Stage;

/// The systems, the operations and the time of a comparison.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Comparison")]
pub(crate) struct Compare {
    /// Measure the parts compare and jobs under real conditions: servers on hosts of their own,
    /// filled stores, rounds of 10 seconds. Compares blocks of 1 and 256 KiB with 1 and 64 clients, unless told otherwise
    #[arg(long, conflicts_with = "minutes")]
    pub(crate) hosts: bool,

    /// With --hosts: the MTU of the network, such as 9000 for jumbo frames
    #[arg(long, default_value_t = 1_500, requires = "hosts", value_parser = clap::value_parser!(u16).range(1_280..))]
    pub(crate) mtu: u16,

    /// With --hosts: how many small blocks each system holds before the comparison
    #[arg(long, default_value_t = 500_000, requires = "hosts", value_parser = clap::value_parser!(u64).range(1..))]
    fill_blocks: u64,

    /// Compare with an etcd of three members too, and jobs with Kubo; both are fetched if missing
    #[arg(long)]
    pub(crate) peers: bool,

    /// Also compare with an older program: a directory with `blockraft`, or a checkout with its release build
    #[arg(long, value_name = "DIR")]
    beside: Vec<PathBuf>,

    /// How long the comparison may take in minutes, from the first start to the last end; measurements get shorter to
    /// fit
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=1_440))]
    pub(crate) minutes: u64,

    /// The operations to compare
    #[arg(long, value_enum, value_delimiter = ',', default_value = "put")]
    pub(crate) operations: Vec<Kind>,

    /// The block sizes, in KiB
    #[arg(long, value_delimiter = ',', default_value = "1,256,1024", default_value_if("hosts", "true", "1,256"), value_parser = clap::value_parser!(u64).range(1..=4_096))]
    block_kib: Vec<u64>,

    /// The block sizes in bytes, instead of --block-kib
    #[arg(long, value_delimiter = ',', conflicts_with = "block_kib", value_parser = clap::value_parser!(u64).range(16..=4 << 20))]
    block_bytes: Vec<u64>,

    /// How many clients work at once
    #[arg(long, value_delimiter = ',', default_value = "1,16,64", default_value_if("hosts", "true", "1,64"), value_parser = clap::value_parser!(u32).range(1..=4_096))]
    clients: Vec<u32>,
}

impl Compare {
    /// Whether another system was named, or an option that only comparisons have.
    pub(crate) fn is_wanted(&self) -> bool {
        self.peers || !self.beside.is_empty() || self.is_special()
    }

    /// Whether an option was given that the part `jobs` doesn't use.
    pub(crate) fn is_special(&self) -> bool {
        self.operations != [Kind::Put] || !self.block_bytes.is_empty()
    }

    /// Measures each system `rounds` times in each cell, for at most `seconds_max`, and prints a table for every cell.
    pub(crate) fn measure(&self, stage: &mut Stage, seconds_max: u64, rounds: u32) -> Result<Compared> {
        let limit = Duration::from_secs(60 * self.minutes);
        let end = Instant::now() + limit;
        let systems = self.systems(stage)?;
        let systems: Vec<&dyn SystemUnderTest> = systems.iter().map(Box::as_ref).collect();
        if self.hosts {
            return self.measure_filled(stage, &systems, seconds_max, rounds);
        }
        let count = u32::try_from(systems.len()).context("contestants are few")?;
        let mut plan = Plan::new(self.cells(), count, rounds, seconds_max);
        let seconds = plan.seconds(plan.cells.len(), limit.saturating_sub(SPARE_TIME)).with_context(|| {
            let least = number_format::time(plan.time(plan.cells.len(), 1));
            format!("this takes {least} at least: give more --minutes, or fewer --repeats, --operations, lengths or --clients")
        })?;
        let names: Vec<&str> = systems.iter().map(|system| system.name()).collect();
        eprintln!(
            "comparing {}: kinds of load: {}, {rounds} rounds of {seconds} s for each, about {}, at most {}",
            names.join(", "),
            plan.cells.len(),
            number_format::time(plan.time(plan.cells.len(), seconds)),
            number_format::time(limit),
        );
        println!("{}\n", method::words(stage, rounds));
        let mut compared = Compared::default();
        let mut all = Vec::new();
        for (number, cell) in plan.cells.clone().into_iter().enumerate() {
            let left = end.saturating_duration_since(Instant::now());
            let begun = Instant::now();
            let Some(seconds) = plan.seconds(plan.cells.len() - number, left.saturating_sub(SPARE_TIME)) else {
                compared.failed.push(format!("{cell}: no time was left"));
                continue;
            };
            eprintln!(
                "{} of {}: {cell}, {seconds} s each; {} left",
                number + 1,
                plan.cells.len(),
                number_format::time(left)
            );
            let mut measured = Rounds::begin(stage, &systems, cell, end)?;
            (0..rounds).for_each(|_| measured.measure(seconds));
            let (scores, failed) = measured.end()?;
            plan.took(seconds, begun.elapsed());
            println!("{}", score::table(cell, &scores));
            compared.rows.extend(score::rows(cell, &scores));
            compared.failed.extend(failed);
            all.push((cell, scores));
        }
        if all.len() > 1 {
            println!("{}", plot::bars(&all));
        }
        Ok(compared)
    }

    /// Fills the systems once, and measures all cells on the same servers.
    fn measure_filled(
        &self,
        stage: &mut Stage,
        systems: &[&dyn SystemUnderTest],
        seconds: u64,
        rounds: u32,
    ) -> Result<Compared> {
        println!(
            "{}\nRounds of {seconds} s. The stores begin with {} blocks, and keep all blocks.\n",
            method::words(stage, rounds),
            self.fill_blocks
        );
        let warm_up = Cell { kind: Kind::Put, block_bytes: SMALL_BYTES, clients: 16 };
        let mut measured = Rounds::begin(stage, systems, warm_up, Instant::now() + FILLED_TIME_MAX)?;
        measured.fill(self.fill_blocks);
        let mut compared = Compared::default();
        for cell in self.cells() {
            measured.move_to(cell);
            (0..rounds).for_each(|_| measured.measure(seconds));
            let (scores, failed) = measured.take_scores();
            println!("{}", score::table(cell, &scores));
            compared.rows.extend(score::rows(cell, &scores));
            compared.failed.extend(failed);
        }
        measured.end()?;
        Ok(compared)
    }

    /// Fetches etcd, if wanted and missing.
    pub(crate) fn fetch(&self) -> Result<()> {
        self.peers.then(Etcd::find_or_fetch).transpose().map(drop)
    }

    /// The current program, and the older ones.
    pub(crate) fn releases(&self, programs: &Programs) -> Result<Vec<Nodes>> {
        let older = self.beside.iter().map(|dir| Nodes::beside(dir, programs));
        [Ok(Nodes::present(programs))].into_iter().chain(older).collect()
    }

    /// Every operation with every length and every number of clients. Operations without payload have a single length.
    fn cells(&self) -> Vec<Cell> {
        let lengths = match self.block_bytes.as_slice() {
            [] => self.block_kib.iter().map(|kib| kib << 10).collect(),
            lengths => lengths.to_vec(),
        };
        let of_length =
            |kind, block_bytes| self.clients.iter().map(move |&clients| Cell { kind, block_bytes, clients });
        let of_kind = |&kind: &Kind| {
            let lengths = if kind.has_payload() { lengths.as_slice() } else { &[SMALL_BYTES] };
            lengths.iter().flat_map(move |&block_bytes| of_length(kind, block_bytes))
        };
        self.operations.iter().flat_map(of_kind).collect()
    }

    /// All systems, in the order of the tables.
    fn systems(&self, stage: &Stage) -> Result<Vec<Box<dyn SystemUnderTest>>> {
        let programs = &stage.programs;
        let mut systems: Vec<Box<dyn SystemUnderTest>> = vec![Box::new(Nodes::present(programs))];
        for dir in &self.beside {
            systems.push(Box::new(Nodes::beside(dir, programs)?));
        }
        if self.peers {
            systems.push(Box::new(Etcd::find_or_fetch()?));
        }
        Ok(systems)
    }
}

/// The length of blocks for deletes and for requests of absent blocks.
const SMALL_BYTES: u64 = 1 << 10;

const FILLED_TIME_MAX: Duration = Duration::from_secs(12 * 3_600);

/// Unplanned time, in case the last cell takes longer than all cells before.
const SPARE_TIME: Duration = Duration::from_secs(40);

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::{Cell, Compare};

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        compare: Compare,
    }

    fn cells(line: &str) -> Vec<String> {
        let words = ["compare"].into_iter().chain(line.split_whitespace());
        Line::parse_from(words).compare.cells().iter().map(Cell::to_string).collect()
    }

    #[test]
    fn every_length_meets_every_number_of_clients() {
        let cells = cells("");
        assert_eq!(cells.len(), 9);
        assert_eq!((cells[0].as_str(), cells[8].as_str()), ("1 KiB, 1 client", "1024 KiB, 64 clients"));
    }

    #[test]
    fn operations_without_payload_have_one_length() {
        let expected = ["get, 300 B, 1 client", "get, 256 KiB, 1 client", "delete, 1 KiB, 1 client"];
        assert_eq!(cells("--operations get,delete --block-bytes 300,262144 --clients 1"), expected);
    }
}
