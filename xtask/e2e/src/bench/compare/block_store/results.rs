//! The figures of the block stores and etcd, as tables and as rows.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use xtask::live::event::value_of;

use crate::bench::compare::block_store::entrant::{Build, Entrant};
use crate::bench::compare::block_store::group::Stored;
use crate::bench::compare::block_store::system::System;
use crate::bench::compare::plan::Cell;
use crate::bench::compare::score::Round;
use crate::bench::kind::Kind;
use crate::bench::row::Row;
use crate::bench::samples::Samples;

/// The measurements of one system from a start with new stores.
#[derive(Debug)]
pub(super) struct SystemRun {
    /// The blocks that were put before the measurements.
    pub(super) fill_blocks: u64,
    pub(super) rounds: Vec<(Cell, Round)>,
    pub(super) catch_up: Option<CatchUp>,
}

/// What a new member received, and in which time.
#[derive(Clone, Copy, Debug)]
pub(super) struct CatchUp {
    pub(super) block_bytes: u64,
    pub(super) stored: Stored,
    pub(super) time: Duration,
}

#[derive(Debug)]
pub(super) struct Results {
    /// In the order of each table's lines.
    entrants: Vec<Entrant>,
    /// By the blocks of the fill, the work and the block size.
    tables: BTreeMap<(u64, Section, u64), Table>,
}

/// The kinds of work, in the order of the tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Section {
    ConcurrentPuts,
    SinglePuts,
    ConcurrentGets,
    SingleGets,
    CatchUp,
}

/// The figures of all systems for one kind of work. The first figure is a rate.
#[derive(Debug, Default)]
struct Table {
    work: String,
    figures: Vec<Figure>,
}

#[derive(Debug)]
struct Figure {
    entrant: Entrant,
    name: &'static str,
    unit: &'static str,
    samples: Samples,
}

impl Results {
    pub(super) fn of(entrants: &[Entrant]) -> Self {
        Self { entrants: entrants.to_vec(), tables: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, entrant: Entrant, system_run: &SystemRun) -> Result<()> {
        for (cell, Round { events, before, after, .. }) in &system_run.rounds {
            let count = value_of(events, "acknowledged blocks")?;
            ensure!(count > 0.0, "no {} was acknowledged", cell.kind.name());
            let spent = before.until(after, count);
            let table = self.tables.entry((system_run.fill_blocks, Section::of(*cell), cell.block_bytes)).or_default();
            table.work = format!("{}, {}", cell.kind.name(), cell.load());
            if system_run.fill_blocks > 0 {
                table.work += &format!(", filled with {} blocks", system_run.fill_blocks);
            }
            table.add(entrant, RATE, "blocks/s", value_of(events, "throughput")?);
            table.add(entrant, "median", "ms", value_of(events, "median latency")?);
            table.add(entrant, "99th percentile", "ms", value_of(events, "latency of 99 %")?);
            table.add(entrant, "CPU time", "ms", spent.cpu_ms);
            if cell.kind == Kind::Put {
                table.add(entrant, "disk writes", "KiB", spent.disk_kib);
                spent.device_kib.into_iter().for_each(|kib| table.add(entrant, "device writes", "KiB", kib));
            }
        }
        if let Some(CatchUp { block_bytes, stored, time }) = system_run.catch_up {
            let mib = stored.bytes as f64 / f64::from(1 << 20);
            let table = self.tables.entry((system_run.fill_blocks, Section::CatchUp, block_bytes)).or_default();
            table.work = format!("catch-up, {} KiB", block_bytes >> 10);
            table.add(entrant, RATE, "MiB/s", mib / time.as_secs_f64());
            table.add(entrant, "size", "MiB", mib);
            table.add(entrant, "count", "blocks", stored.blocks as f64);
            table.add(entrant, "time", "s", time.as_secs_f64());
        }
        Ok(())
    }

    /// The medians, as text.
    pub(super) fn tables(&self) -> String {
        self.tables.values().map(|table| table.text(&self.entrants)).collect()
    }

    /// Each rate is beside that of the same stores without Raft. The plot leaves out those stores and the older program.
    pub(super) fn rows(&self) -> Vec<Row> {
        let mut rows = Vec::new();
        for ((_, section, _), table) in &self.tables {
            let work = format!("block store: {}", table.work);
            let figures = self.entrants.iter().flat_map(|entrant| table.of(*entrant));
            for Figure { entrant, name, unit, samples } in figures {
                let Some(mut row) = Row::of(format!("{work}, {name}, {}", entrant.row_name()), samples, unit) else {
                    continue;
                };
                if *name == RATE {
                    if let Some(rates) = table.rates_without_raft(*entrant) {
                        row = row.beside(rates);
                    }
                    let is_replicated = entrant.system == System::Etcd || entrant.system.without_raft().is_some();
                    if *section <= Section::ConcurrentGets && is_replicated && entrant.build == Build::Current {
                        row = row.drawn(&work, &entrant.title());
                    }
                }
                rows.push(row);
            }
        }
        rows
    }
}

impl Section {
    fn of(cell: Cell) -> Self {
        match (cell.kind == Kind::Put, cell.clients) {
            (true, 1) => Self::SinglePuts,
            (true, _) => Self::ConcurrentPuts,
            (false, 1) => Self::SingleGets,
            (false, _) => Self::ConcurrentGets,
        }
    }
}

impl Table {
    fn add(&mut self, entrant: Entrant, name: &'static str, unit: &'static str, value: f64) {
        match self.figures.iter_mut().find(|figure| (figure.entrant, figure.name) == (entrant, name)) {
            Some(figure) => figure.samples.push(value),
            None => self.figures.push(Figure { entrant, name, unit, samples: Samples::from_iter([value]) }),
        }
    }

    fn of(&self, entrant: Entrant) -> impl Iterator<Item = &Figure> {
        self.figures.iter().filter(move |figure| figure.entrant == entrant)
    }

    fn rates(&self, entrant: Entrant) -> Option<&Samples> {
        self.of(entrant).next().map(|figure| &figure.samples)
    }

    fn rates_without_raft(&self, entrant: Entrant) -> Option<&Samples> {
        self.rates(Entrant::current(entrant.system.without_raft()?))
    }

    fn text(&self, entrants: &[Entrant]) -> String {
        let Some(first) = self.figures.first() else { return String::new() };
        let has_older = entrants.iter().any(|entrant| entrant.build == Build::Older);
        let ratios = if has_older { &RATIOS[..] } else { &RATIOS[..2] };
        let width = TITLE_WIDTH.max(self.work.len() + 2);
        let head = self.of(first.entrant).map(|Figure { name, unit, .. }| format!("{name}, {unit}"));
        let mut text = line(&self.work, width, ratios.iter().copied().map(str::to_owned), head);
        for &entrant in entrants {
            let Some(own) = self.rates(entrant).and_then(Samples::spread) else { continue };
            let older = entrant.counterpart().and_then(|older| self.rates(older));
            let compared = [self.rates(Entrant::current(System::Etcd)), self.rates_without_raft(entrant), older];
            let shares = compared.into_iter().take(ratios.len()).map(|other| {
                let other = other.and_then(Samples::spread);
                other.map_or_else(|| "-".to_owned(), |other| format!("{:.2}", own.median / other.median))
            });
            let rate = format!("{:.0} ({:.0} to {:.0})", own.median, own.min, own.max);
            let others = self.of(entrant).skip(1).filter_map(|figure| figure.samples.spread());
            let others = others.map(|spread| format!("{:.2}", spread.median));
            text += &line(&entrant.title(), width, shares, [rate].into_iter().chain(others));
        }
        text + "\n"
    }
}

fn line(
    title: &str,
    width: usize,
    ratios: impl Iterator<Item = String>,
    mut figures: impl Iterator<Item = String>,
) -> String {
    let rate = figures.next().unwrap_or_default();
    let ratios = ratios.fold(String::new(), |text, ratio| format!("{text}{ratio:<12}"));
    let others = figures.fold(String::new(), |text, figure| format!("{text}{figure:<21}"));
    format!("{title:<width$}{rate:<26}{ratios}{}\n", others.trim_end())
}

const RATE: &str = "rate";
const RATIOS: [&str; 3] = ["of etcd", "of no Raft", "of older"];
const TITLE_WIDTH: usize = 29;

#[cfg(test)]
mod tests {
    use xtask::live::event::Event;

    use super::{Build, Cell, Entrant, Kind, Results, Round, System, SystemRun};

    fn system_run(fill_blocks: u64, rate: f64) -> SystemRun {
        let names = ["acknowledged blocks", "throughput", "median latency", "latency of 99 %"];
        let events = names.map(|name| Event::Measured { name: name.to_owned(), value: rate, unit: String::new() });
        let cell = Cell { kind: Kind::Put, block_bytes: 4 << 10, clients: 64 };
        SystemRun {
            fill_blocks,
            rounds: vec![(cell, Round { events: events.to_vec(), ..Round::default() })],
            catch_up: None,
        }
    }

    #[test]
    fn a_rate_is_compared_with_etcd_with_the_same_store_without_raft_and_with_the_older_program() {
        let rates = [
            (Entrant::current(System::File), 200.0),
            (Entrant { system: System::File, build: Build::Older }, 50.0),
            (Entrant::current(System::Etcd), 100.0),
            (Entrant::current(System::PlainFlatfs), 400.0),
            (Entrant::current(System::PlainSegments), 900.0),
        ];
        let mut results = Results::of(&rates.map(|(entrant, _)| entrant));
        rates.iter().rev().for_each(|(entrant, rate)| results.add(*entrant, &system_run(0, *rate)).unwrap());
        let text = Vec::from_iter(results.tables().split_whitespace()).join(" ");
        assert!(text.contains("Flatfs, file log 200 (200 to 200) 2.00 0.50 4.00 "), "{text}");
        let drawn = results.rows().into_iter().filter_map(|row| Some((row.bar?[1].clone(), row.ratio)));
        assert_eq!(Vec::from_iter(drawn), [("Flatfs, file log".to_owned(), Some(0.5)), ("etcd".to_owned(), None)]);
    }

    #[test]
    fn filled_stores_get_rows_of_their_own_after_the_released_ones() {
        let entrant = Entrant::current(System::Redb);
        let mut results = Results::of(&[entrant]);
        results.add(entrant, &system_run(500, 1.0)).unwrap();
        results.add(entrant, &system_run(0, 2.0)).unwrap();
        let rates = results.rows().into_iter().filter(|row| row.unit == "blocks/s").map(|row| row.name);
        assert_eq!(
            Vec::from_iter(rates),
            [
                "block store: put, 4 KiB, 64 clients, rate, CidBlocks, redb log",
                "block store: put, 4 KiB, 64 clients, filled with 500 blocks, rate, CidBlocks, redb log",
            ]
        );
    }
}
