//! Compares the replicated block stores with etcd, and with the same three stores without Raft.
//!
//! One load generator drives all systems in the same way. The systems take turns, and each turn starts with empty stores.

pub(crate) mod group;
mod results;
mod system;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use xtask::live::event::value_of;
use xtask::live::programs::{self, Choice};
use xtask::process;
use xtask::workspace::Workspace;

use crate::bench::compare::block_store::group::Group;
use crate::bench::compare::block_store::results::{Results, Turn};
use crate::bench::compare::block_store::system::System;
use crate::bench::compare::contestant::{Contestant, Servers};
use crate::bench::compare::etcd::Etcd;
use crate::bench::compare::plan::Cell;
use crate::bench::compare::rounds;
use crate::bench::compare::score::{Compared, Round};
use crate::bench::kind::Kind;
use crate::bench::stage::{LOAD_TIME_MAX, Stage};

/// The systems and the block sizes.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Block store (--only block-store)")]
pub(crate) struct BlockStore {
    /// Measure only these systems
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(crate) store_systems: Vec<System>,

    /// The block sizes, in KiB
    #[arg(long, value_delimiter = ',', default_value = "4,256", value_parser = clap::value_parser!(u64).range(1..=2_048))]
    store_kib: Vec<u64>,
}

impl BlockStore {
    /// The example `block_member` below the chosen directory. Without a choice, builds it.
    pub(crate) fn program(workspace: &Workspace, choice: &Choice) -> Result<PathBuf> {
        let build = || {
            let arguments = ["build", "--locked", "--profile=dist", "-p", "blockraft-load", "--example=block_member"];
            process::run(workspace.cargo().args(arguments), LOAD_TIME_MAX)?;
            programs::target(workspace).map(|target| target.join("dist"))
        };
        let path = choice.programs.clone().map_or_else(build, Ok)?.join("examples/block_member");
        path.canonicalize().with_context(|| format!("can't find {}", path.display()))
    }

    /// Finds etcd if it is measured, and fetches it if it is missing.
    pub(crate) fn etcd(&self) -> Result<Option<Etcd>> {
        self.systems().contains(&System::Etcd).then(Etcd::find_or_fetch).transpose()
    }

    fn systems(&self) -> Vec<System> {
        let is_chosen = |system: &System| self.store_systems.is_empty() || self.store_systems.contains(system);
        System::value_variants().iter().copied().filter(is_chosen).collect()
    }

    /// Gives each system `repeats` turns with each block size, and prints the tables.
    pub(crate) fn measure(&self, stage: &mut Stage, program: &Path, seconds: u64, repeats: u32) -> Result<Compared> {
        let (etcd, folder) = (self.etcd()?, stage.folder().join("block-store"));
        let (mut systems, mut results, mut failed) = (self.systems(), Results::default(), Vec::new());
        let etcd_name = etcd.as_ref().map_or("etcd", Contestant::name);
        println!("Medians of {repeats} rounds on {}, with {etcd_name}.\n{METHOD}\n", stage.network.words());
        for &kib in &self.store_kib {
            for round in 1..=repeats as usize {
                for &system in &systems {
                    let title = format!("{}, {kib} KiB, round {round}", system.name());
                    eprintln!("{title}");
                    let load = Load { block_bytes: kib << 10, seconds, round };
                    let turn = match system.parts() {
                        Some((store, log)) => Group::start(program, store, log, &folder, stage.network)
                            .and_then(|group| load.on_group(stage, group)),
                        None => load.on_etcd(stage, etcd.as_ref().context("etcd is missing")?, &folder),
                    };
                    if let Err(error) = turn.and_then(|turn| results.add(system, load.block_bytes, &turn)) {
                        eprintln!("{title} failed: {error:#}");
                        failed.push(format!("{title}: {error:#}"));
                    }
                    if folder.exists() {
                        fs::remove_dir_all(&folder).with_context(|| format!("can't remove {}", folder.display()))?;
                    }
                }
                // No system always follows the same one.
                systems.reverse();
            }
        }
        print!("{}", results.tables());
        Ok(Compared { rows: results.rows(), failed })
    }
}

/// The work of one turn.
#[derive(Clone, Copy, Debug)]
struct Load {
    block_bytes: u64,
    seconds: u64,
    round: usize,
}

impl Load {
    fn on_etcd(self, stage: &mut Stage, etcd: &Etcd, folder: &Path) -> Result<Turn> {
        let mut servers = etcd.start(folder, stage.network)?;
        Ok(Turn { rounds: self.run(stage, servers.as_mut())?, catch_up: None })
    }

    fn on_group(self, stage: &mut Stage, mut group: Group) -> Result<Turn> {
        let rounds = self.run(stage, &mut group)?;
        let puts = rounds.iter().filter(|(cell, _)| cell.kind == Kind::Put);
        let puts = puts.map(|(_, round)| value_of(&round.events, "acknowledged blocks")).sum::<Result<f64>>()?;
        let stored = group.check()?;
        ensure!(puts <= stored.blocks as f64, "{puts} puts were acknowledged, but {} are present", stored.blocks);
        Ok(Turn { rounds, catch_up: group.add_member(stored)?.map(|time| (stored, time)) })
    }

    /// Runs all cells on the same servers. A single failed operation is an error.
    fn run(self, stage: &mut Stage, servers: &mut dyn Servers) -> Result<Vec<(Cell, Round)>> {
        servers.seat_client(self.round)?;
        let measure = |&(kind, clients): &(Kind, u32)| {
            let cell = Cell { kind, block_bytes: self.block_bytes, clients };
            let seconds = if (kind, clients) == CELLS[0] { self.seconds } else { (self.seconds / 3).max(1) };
            let end = Instant::now() + LOAD_TIME_MAX;
            let round = rounds::measure(stage, servers, cell, seconds, rounds::BYTES_MAX, end)?;
            let failed = value_of(&round.events, "puts without acknowledgement")?;
            ensure!(failed == 0.0, "{failed} {}s failed with {}", kind.name(), cell.load());
            Ok((cell, round))
        };
        CELLS.iter().map(measure).collect()
    }
}

/// The operations and the numbers of clients. A single client comes second, because a new log is slower for it.
const CELLS: [(Kind, u32); 4] = [(Kind::Put, 64), (Kind::Put, 1), (Kind::Get, 64), (Kind::Get, 1)];

const METHOD: &str = "\
    Each system is three processes with default settings, and starts each round with empty stores.\n\
    Clients are tasks of one other process, spread over the members. They reach etcd over gRPC on up to 15 connections, \
    and the others over plain TCP on a connection each.\n\
    A single client talks to a follower, the other follower and the leader, a round each.\n\
    A put is acknowledged when a majority has synced it. Without Raft, the client sends it to all three stores, and waits \
    until all have synced it.\n\
    Gets are linearizable, except without Raft. All systems but etcd verify each block that they receive or read.\n\
    Puts from 64 clients run for --seconds or 1 GiB, the other loads for a third of that time. Percentiles have steps of 10 %.\n\
    CPU time is that of all three servers. Disk and device writes are those of one: the pages that Linux charges to it, and \
    a third of the sectors that the disk counts.\n\
    A catch-up adds a fourth member to the idle group after a snapshot, and ends when it has all blocks and votes.";
