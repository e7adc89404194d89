//! The work that a system does in one turn.

use core::fmt;
use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use clap::ValueEnum;
use xtask::live::event::value_of;

use crate::bench::compare::block_store::group::Group;
use crate::bench::compare::block_store::results::{CatchUp, SystemRun};
use crate::bench::compare::etcd::Etcd;
use crate::bench::compare::plan::Cell;
use crate::bench::compare::rounds;
use crate::bench::compare::score::Round;
use crate::bench::compare::system_under_test::{Servers, SystemUnderTest};
use crate::bench::kind::Kind;
use crate::bench::stage::{LOAD_TIME_MAX, Stage};

#[derive(Clone, Copy, Debug)]
pub(super) struct Load<'a> {
    /// The small blocks that are put before the measurements.
    pub(super) fill_blocks: u64,
    pub(super) sizes_kib: &'a [u64],
    pub(super) skipped: &'a [Work],
    pub(super) seconds: u64,
}

/// Work that a run can leave out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Work {
    Gets,
    CatchUp,
}

impl Load<'_> {
    pub(super) fn on_etcd(self, stage: &mut Stage, etcd: &Etcd, directory: &Path, round: usize) -> Result<SystemRun> {
        let mut servers = etcd.start(directory, stage.network)?;
        self.run(stage, servers.as_mut(), directory, round)
    }

    pub(super) fn on_group(
        self,
        stage: &mut Stage,
        mut group: Group,
        directory: &Path,
        round: usize,
    ) -> Result<SystemRun> {
        let mut system_run = self.run(stage, &mut group, directory, round)?;
        let puts = system_run.rounds.iter().filter(|(cell, _)| cell.kind == Kind::Put);
        let puts = puts.map(|(_, round)| value_of(&round.events, "acknowledged blocks")).sum::<Result<f64>>()?;
        let puts = puts + self.fill_blocks as f64;
        let stored = group.check()?;
        ensure!(puts <= stored.blocks as f64, "{puts} puts were acknowledged, but {} are present", stored.blocks);
        // The catch-up rate of a store with mixed sizes would belong to none of them.
        if let (0, [kib]) = (self.fill_blocks, self.sizes_kib)
            && !self.skipped.contains(&Work::CatchUp)
        {
            system_run.catch_up =
                group.add_member(stored)?.map(|time| CatchUp { block_bytes: kib << 10, stored, time });
        }
        Ok(system_run)
    }

    /// Runs all cells on the same servers. A single failed operation is an error.
    fn run(self, stage: &mut Stage, servers: &mut dyn Servers, directory: &Path, round: usize) -> Result<SystemRun> {
        servers.seat_client(round)?;
        if self.fill_blocks > 0 {
            rounds::fill(stage, servers, directory, self.fill_blocks)?;
        }
        let measure = |cell: Cell| {
            let is_main = (cell.kind, cell.clients) == CELLS[0];
            let seconds = if is_main { self.seconds } else { (self.seconds / 3).max(1) };
            let end = Instant::now() + LOAD_TIME_MAX;
            let round = rounds::measure(stage, servers, directory, cell, seconds, rounds::BYTES_MAX, end)?;
            let failed = value_of(&round.events, "puts without acknowledgement")?;
            ensure!(failed == 0.0, "{failed} {}s failed with {}", cell.kind.name(), cell.load());
            Ok((cell, round))
        };
        let rounds = self.cells().map(measure).collect::<Result<Vec<(Cell, Round)>>>()?;
        Ok(SystemRun { fill_blocks: self.fill_blocks, rounds, catch_up: None })
    }

    fn cells(self) -> impl Iterator<Item = Cell> {
        let of_size = |kib: &u64| CELLS.map(|(kind, clients)| Cell { kind, block_bytes: kib << 10, clients });
        let is_wanted = move |cell: &Cell| cell.kind == Kind::Put || !self.skipped.contains(&Work::Gets);
        self.sizes_kib.iter().flat_map(of_size).filter(is_wanted)
    }
}

impl fmt::Display for Load<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} KiB", Vec::from_iter(self.sizes_kib.iter().map(u64::to_string)).join(" and "))?;
        if self.fill_blocks > 0 {
            write!(f, ", filled with {} blocks", self.fill_blocks)?;
        }
        Ok(())
    }
}

/// The operations and the numbers of clients. A single client comes second, because a new log is slower for it.
const CELLS: [(Kind, u32); 4] = [(Kind::Put, 64), (Kind::Put, 1), (Kind::Get, 64), (Kind::Get, 1)];
