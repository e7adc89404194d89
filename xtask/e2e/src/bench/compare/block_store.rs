//! Compares the replicated block stores with etcd, and with the same three stores without Raft.
//!
//! One load generator drives all systems in the same way. The systems take turns, and each turn starts with new stores
//! on a new file system.

mod entrant;
mod file_systems;
mod group;
mod load;
mod results;
mod system;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::{Args, value_parser};
use xtask::live::programs::{self, Choice};
use xtask::process;
use xtask::workspace::Workspace;

use crate::bench::compare::block_store::entrant::{Build, Entrant};
use crate::bench::compare::block_store::file_systems::{FileSystems, Journal};
use crate::bench::compare::block_store::group::Group;
use crate::bench::compare::block_store::load::{Load, Work};
use crate::bench::compare::block_store::results::Results;
use crate::bench::compare::block_store::system::System;
use crate::bench::compare::etcd::Etcd;
use crate::bench::compare::score::Compared;
use crate::bench::compare::system_under_test::SystemUnderTest;
use crate::bench::stage::{FILL_BYTES, LOAD_TIME_MAX, Stage};

/// The systems, their work and their disk.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Block store (--only block-store)")]
pub(crate) struct BlockStore {
    /// Measure these systems [default: default,file,redb,etcd,plain-flatfs,plain-segments]
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(crate) store_systems: Vec<System>,

    /// Also measure the replicated systems with an older `examples/block_member` below this directory
    #[arg(long, value_name = "DIR")]
    pub(crate) store_beside: Option<PathBuf>,

    /// The block sizes, in KiB
    #[arg(long, value_delimiter = ',', default_value = "4,256", value_parser = value_parser!(u64).range(1..=2_048))]
    store_kib: Vec<u64>,

    /// How many small blocks each system gets before a round. With 0,100000, there is a run with empty stores and one
    /// with filled stores
    #[arg(long, value_delimiter = ',', default_value = "0")]
    store_fill_blocks: Vec<u64>,

    /// Leave out this work, and so save its time
    #[arg(long, value_enum, value_delimiter = ',')]
    store_skip: Vec<Work>,

    /// The size in GiB of the disk image that gets a new file system for each round and system (as root, on Linux). It
    /// is filled with zeros first. With 0, all rounds share the file system of --dir
    #[arg(long, default_value_t = 16, value_parser = value_parser!(u64).range(..=4_096))]
    store_disk_gib: u64,

    /// Whether those file systems have a journal. All members share it, so that one member's sync commits the others' changes
    #[arg(long, value_enum, default_value = "off")]
    store_journal: Journal,
}

impl BlockStore {
    /// The example `block_member` below the chosen directory. Without a choice, builds it.
    pub(crate) fn program(workspace: &Workspace, choice: &Choice) -> Result<PathBuf> {
        let build = || {
            let arguments = ["build", "--locked", "--profile=dist", "-p", "blockraft-load", "--example=block_member"];
            process::run(workspace.cargo().args(arguments), LOAD_TIME_MAX)?;
            programs::target(workspace).map(|target| target.join("dist"))
        };
        program_below(&choice.programs.clone().map_or_else(build, Ok)?)
    }

    /// Finds etcd if it is measured, and fetches it if it is missing.
    pub(crate) fn etcd(&self) -> Result<Option<Etcd>> {
        let is_measured = self.store_systems.is_empty() || self.store_systems.contains(&System::Etcd);
        is_measured.then(Etcd::find_or_fetch).transpose()
    }

    /// Gives each system `repeats` turns with each load, and prints the tables.
    pub(crate) fn measure(&self, stage: &mut Stage, program: &Path, seconds: u64, repeats: u32) -> Result<Compared> {
        let etcd = self.etcd()?;
        let older = self.store_beside.as_deref().map(program_below).transpose()?;
        let program_of = |entrant: Entrant| match entrant.build {
            Build::Current => Some(program),
            Build::Older => older.as_deref(),
        };
        let mut entrants = Entrant::choose(&self.store_systems, older.as_deref());
        let has_older = entrants.iter().any(|entrant| entrant.build == Build::Older);
        ensure!(has_older || older.is_none(), "--store-beside needs a replicated system in --store-systems");
        let mut results = Results::of(&entrants);
        let mut failed = Vec::new();
        let disk = FileSystems::prepare(stage.dir(), self.store_disk_gib, self.store_journal)?;
        let etcd_name = etcd.as_ref().map_or("etcd", SystemUnderTest::name);
        println!("Medians of {repeats} rounds on {}, with {etcd_name}.\n{METHOD}", stage.network.words());
        println!("{}{}\n", disk.words(), self.words(older.as_deref()));
        for load in self.loads(seconds) {
            for round in 1..=repeats as usize {
                for &entrant in &entrants {
                    let title = format!("{}, {load}, round {round}", entrant.title());
                    eprintln!("{title}");
                    let system_run = disk.with_new(|directory| match entrant.system.parts() {
                        Some((store, log)) => {
                            let program = program_of(entrant).context("the program is missing")?;
                            let group = Group::start(program, store, log, directory, stage.network)?;
                            load.on_group(stage, group, directory, round)
                        }
                        None => load.on_etcd(stage, etcd.as_ref().context("etcd is missing")?, directory, round),
                    })?;
                    if let Err(error) = system_run.and_then(|system_run| results.add(entrant, &system_run)) {
                        eprintln!("{title} failed: {error:#}");
                        failed.push(format!("{title}: {error:#}"));
                    }
                }
                // No system always follows the same one.
                entrants.reverse();
            }
        }
        print!("{}", results.tables());
        Ok(Compared { rows: results.rows(), failed })
    }

    /// Filling takes long, so all block sizes share a filled store.
    fn loads(&self, seconds: u64) -> Vec<Load<'_>> {
        let mut loads = Vec::new();
        for &fill_blocks in &self.store_fill_blocks {
            let sizes = self.store_kib.chunks(if fill_blocks == 0 { 1 } else { usize::MAX });
            loads.extend(sizes.map(|sizes_kib| Load { fill_blocks, sizes_kib, skipped: &self.store_skip, seconds }));
        }
        loads
    }

    /// The lines of the method that depend on the options.
    fn words(&self, older: Option<&Path>) -> String {
        let mut text = String::new();
        if self.store_fill_blocks.iter().any(|blocks| *blocks > 0) {
            text += &format!(
                "\nA filled system first gets the stated number of blocks of {FILL_BYTES} bytes. It then runs the loads of \
                 all block sizes, and no catch-up."
            );
        }
        if let Some(older) = older {
            text += &format!("\nThe older program is {}.", older.display());
        }
        text
    }
}

fn program_below(directory: &Path) -> Result<PathBuf> {
    let path = directory.join("examples/block_member");
    path.canonicalize().with_context(|| format!("can't find {}", path.display()))
}

const METHOD: &str = "\
    Each system is three processes with default settings, and starts each round with new stores.\n\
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

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::BlockStore;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        block_store: BlockStore,
    }

    #[test]
    fn each_size_gets_empty_stores_and_all_sizes_share_filled_ones() {
        let line = Line::parse_from(["bench", "--store-fill-blocks", "0,500"]);
        let loads = Vec::from_iter(line.block_store.loads(1).iter().map(ToString::to_string));
        assert_eq!(loads, ["4 KiB", "256 KiB", "4 and 256 KiB, filled with 500 blocks"]);
    }
}
