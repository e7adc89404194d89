//! The figures of the block stores and etcd, as tables and as rows.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::ValueEnum;
use xtask::live::event::value_of;

use crate::bench::compare::block_store::group::Stored;
use crate::bench::compare::block_store::system::System;
use crate::bench::compare::plan::Cell;
use crate::bench::compare::score::Round;
use crate::bench::kind::Kind;
use crate::bench::row::Row;
use crate::bench::samples::Samples;

/// The measurements of one system from a start with empty stores.
#[derive(Debug)]
pub(super) struct Turn {
    pub(super) rounds: Vec<(Cell, Round)>,
    /// What a new member received, and in which time.
    pub(super) catch_up: Option<(Stored, Duration)>,
}

/// All tables, by the place of their work in a turn and by block size.
#[derive(Debug, Default)]
pub(super) struct Results(BTreeMap<(usize, u64), Table>);

/// The figures of all systems for one kind of work. The first figure is a rate.
#[derive(Debug, Default)]
struct Table {
    work: String,
    is_drawn: bool,
    figures: Vec<Figure>,
}

#[derive(Debug)]
struct Figure {
    system: System,
    name: &'static str,
    unit: &'static str,
    samples: Samples,
}

impl Results {
    pub(super) fn add(&mut self, system: System, block_bytes: u64, turn: &Turn) -> Result<()> {
        for (place, (cell, Round { events, before, after, .. })) in turn.rounds.iter().enumerate() {
            let (count, is_put) = (value_of(events, "acknowledged blocks")?, cell.kind == Kind::Put);
            ensure!(0.0 < count, "no {} was acknowledged", cell.kind.name());
            let spent = before.until(after, count);
            let table = self.0.entry((place, block_bytes)).or_default();
            table.work = format!("{}, {}", cell.kind.name(), cell.load());
            table.is_drawn = is_put || 1 < cell.clients;
            table.add(system, RATE, "blocks/s", value_of(events, "throughput")?);
            table.add(system, "median", "ms", value_of(events, "median latency")?);
            table.add(system, "99th percentile", "ms", value_of(events, "latency of 99 %")?);
            table.add(system, "CPU time", "ms", spent.cpu_ms);
            if is_put {
                table.add(system, "disk writes", "KiB", spent.disk_kib);
                spent.device_kib.into_iter().for_each(|kib| table.add(system, "device writes", "KiB", kib));
            }
        }
        if let Some((Stored { blocks, bytes }, time)) = turn.catch_up {
            let (mib, seconds) = (bytes as f64 / f64::from(1 << 20), time.as_secs_f64());
            let table = self.0.entry((turn.rounds.len(), block_bytes)).or_default();
            table.work = format!("catch-up, {} KiB", block_bytes >> 10);
            table.add(system, RATE, "MiB/s", mib / seconds);
            table.add(system, "size", "MiB", mib);
            table.add(system, "count", "blocks", blocks as f64);
            table.add(system, "time", "s", seconds);
        }
        Ok(())
    }

    /// The medians, as text.
    pub(super) fn tables(&self) -> String {
        self.0.values().map(Table::text).collect()
    }

    /// Each rate is beside that of the same stores without Raft. The plot leaves those stores out.
    pub(super) fn rows(&self) -> Vec<Row> {
        let mut rows = Vec::new();
        for table in self.0.values() {
            let work = format!("block store: {}", table.work);
            for Figure { system, name, unit, samples } in table.in_order() {
                let Some(mut row) = Row::of(format!("{work}, {name}, {}", system.name()), samples, unit) else {
                    continue;
                };
                if *name == RATE {
                    if let Some(baseline) = system.baseline().and_then(|baseline| table.rates(baseline)) {
                        row = row.beside(baseline);
                    }
                    if table.is_drawn && (*system == System::Etcd || system.baseline().is_some()) {
                        row = row.drawn(&work, system.name());
                    }
                }
                rows.push(row);
            }
        }
        rows
    }
}

impl Table {
    fn add(&mut self, system: System, name: &'static str, unit: &'static str, value: f64) {
        match self.figures.iter_mut().find(|figure| (figure.system, figure.name) == (system, name)) {
            Some(figure) => figure.samples.push(value),
            None => self.figures.push(Figure { system, name, unit, samples: Samples::from_iter([value]) }),
        }
    }

    fn of(&self, system: System) -> impl Iterator<Item = &Figure> {
        self.figures.iter().filter(move |figure| figure.system == system)
    }

    fn in_order(&self) -> impl Iterator<Item = &Figure> {
        System::value_variants().iter().flat_map(|system| self.of(*system))
    }

    fn rates(&self, system: System) -> Option<&Samples> {
        self.of(system).next().map(|figure| &figure.samples)
    }

    fn text(&self) -> String {
        let Some(first) = self.figures.first() else { return String::new() };
        let head = self.of(first.system).map(|Figure { name, unit, .. }| format!("{name}, {unit}"));
        let mut text = line(&self.work, ["of etcd", "of no Raft"].map(str::to_owned), head);
        for &system in System::value_variants() {
            let Some(own) = self.rates(system).and_then(Samples::spread) else { continue };
            let shares = [Some(System::Etcd), system.baseline()].map(|other| {
                let other = other.and_then(|other| self.rates(other)?.spread());
                other.map_or_else(|| "-".to_owned(), |other| format!("{:.2}", own.median / other.median))
            });
            let rate = format!("{:.0} ({:.0} to {:.0})", own.median, own.min, own.max);
            let others = self.of(system).skip(1).filter_map(|figure| figure.samples.spread());
            let others = others.map(|spread| format!("{:.2}", spread.median));
            text += &line(system.name(), shares, [rate].into_iter().chain(others));
        }
        text + "\n"
    }
}

fn line(title: &str, [of_etcd, of_baseline]: [String; 2], mut figures: impl Iterator<Item = String>) -> String {
    let rate = figures.next().unwrap_or_default();
    let others = figures.fold(String::new(), |text, figure| format!("{text}{figure:<21}"));
    format!("{title:<26}{rate:<26}{of_etcd:<9}{of_baseline:<12}{}\n", others.trim_end())
}

const RATE: &str = "rate";

#[cfg(test)]
mod tests {
    use xtask::live::event::Event;

    use super::{Cell, Kind, Results, Round, System, Turn};

    fn results(rates: &[(System, f64)]) -> Results {
        let mut results = Results::default();
        for &(system, rate) in rates {
            let names = ["acknowledged blocks", "throughput", "median latency", "latency of 99 %"];
            let events = names.map(|name| Event::Measured { name: name.to_owned(), value: rate, unit: String::new() });
            let cell = Cell { kind: Kind::Put, block_bytes: 4 << 10, clients: 64 };
            let rounds = vec![(cell, Round { events: events.to_vec(), ..Round::default() })];
            results.add(system, cell.block_bytes, &Turn { rounds, catch_up: None }).unwrap();
        }
        results
    }

    #[test]
    fn a_rate_is_compared_with_etcd_and_with_the_same_store_without_raft() {
        let results = results(&[
            (System::PlainSegments, 900.0),
            (System::PlainFlatfs, 400.0),
            (System::Etcd, 100.0),
            (System::Redb, 200.0),
        ]);
        let text = Vec::from_iter(results.tables().split_whitespace()).join(" ");
        assert!(text.contains("CidBlocks, redb log 200 (200 to 200) 2.00 0.50 "), "{text}");
        let drawn = results.rows().into_iter().filter_map(|row| Some((row.bar?[1].clone(), row.ratio)));
        assert_eq!(Vec::from_iter(drawn), [("CidBlocks, redb log".to_owned(), Some(0.5)), ("etcd".to_owned(), None)]);
    }
}
