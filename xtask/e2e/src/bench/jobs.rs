//! The jobs of IPFS users, over Kubo's RPC: on one node, on three, on older releases and on Kubo.

mod system;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use clap::Args;
use xtask::live::event::value_of;
use xtask::live::load::Run;
use xtask::process;

use crate::bench::compare::Compare;
use crate::bench::jobs::system::System;
use crate::bench::process_table::{await_idle, cpu_seconds};
use crate::bench::row::Row;
use crate::bench::samples::Samples;
use crate::bench::stage::{LOAD_TIME_MAX, Stage};
use crate::clients::kubo::{self, Kubo};

/// The sizes of the jobs.
#[derive(Clone, Copy, Debug, Args)]
#[command(next_help_heading = "Jobs")]
pub(crate) struct Jobs {
    /// The files of the dataset that fills the stores, and gets a new version in each round
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    dataset_files: u64,

    /// The length of the large file, in MiB
    #[arg(long, default_value_t = 512, value_parser = clap::value_parser!(u64).range(1..=1 << 20))]
    large_mib: u64,
}

/// The running systems, and their results.
#[derive(Debug)]
struct Contest {
    load: PathBuf,
    dir: PathBuf,
    systems: Vec<System>,
    round: u32,
    /// Each job with its unit, and the samples of each system.
    results: Vec<(String, &'static str, Vec<Measured>)>,
}

#[derive(Clone, Debug, Default)]
struct Measured {
    values: Samples,
    cpu_ms_per_node: Samples,
}

impl Jobs {
    /// Does every job on every system in turn, once in each round, with new content.
    pub(crate) fn measure(self, stage: &Stage, compare: &Compare, seconds: u64, rounds: u32) -> Result<Vec<Row>> {
        let dir = stage.dir().join("jobs");
        let network = stage.network;
        fs::create_dir(&dir)?;
        let kubo = Kubo::prepare(&dir.join("kubo"))?.context(kubo::LACKING)?;
        let releases = compare.releases(&stage.programs)?;
        let mut systems = Vec::new();
        for (index, release) in releases.iter().enumerate() {
            systems.push(System::nodes(network, release, &dir.join(index.to_string()), 1)?);
        }
        systems.insert(1, System::nodes(network, &releases[0], &dir.join("three"), 3)?);
        systems.extend(compare.peers.then(|| System::kubo(network, &kubo)).transpose()?);
        println!(
            "Jobs on {}: medians of {rounds} rounds; only the dataset is imported and first pinned once. A system is one node \
             unless told otherwise. Jobs with `ipfs` include the start of that program. Kubo runs offline, with its default store. \
             CPU time includes the background work after a job; beside a rate, it is per file.",
            network.words()
        );
        let mut contest =
            Contest { load: stage.programs.load.clone(), dir: dir.clone(), systems, round: 0, results: Vec::new() };
        contest.versions(&kubo, self.dataset_files, rounds)?;
        for round in 1..=rounds {
            contest.round = round;
            contest.small_files(&kubo)?;
            let mib = self.large_mib;
            let root = contest.add_large_file(&kubo, mib, "add")?;
            // After an add, a node reads from the disk, and then from the page cache.
            for read in ["first", "second"] {
                contest.read(&format!("cat, {mib} MiB, {read} read"), &format!("cat?arg={root}"), mib << 20)?;
            }
            contest.add_large_file(&kubo, mib, "add --cid-version=1")?;
            contest.uploads(seconds)?;
        }
        let rows = contest.into_rows();
        fs::remove_dir_all(&dir).with_context(|| format!("can't remove {}", dir.display()))?;
        Ok(rows)
    }
}

impl Contest {
    fn versions(&mut self, kubo: &Kubo, files: u64, rounds: u32) -> Result<()> {
        let car = self.dir.join(INPUT);
        let import = |system: &System| {
            process::capture(kubo.client_of(system.api).args(["dag", "import", "--pin-roots=false"]).arg(&car))
                .map(drop)
        };
        let mut old = self.write_dataset(0, files, 256, 0)?;
        self.time(&format!("ipfs dag import, {files} files of 256 B, no pin"), import)?;
        self.time(&format!("pin {files} files"), |system| system.call(&format!("pin/add?arg={old}")).map(drop))?;
        for round in 1..=rounds {
            self.round = round;
            let new = self.write_dataset(0, files, 256, round)?;
            self.systems.iter().try_for_each(import)?;
            self.time("pin again after one file changed", |system| {
                system.call(&format!("pin/add?arg={new}")).map(drop)
            })?;
            self.time("remove the old pin", |system| system.call(&format!("pin/rm?arg={old}")).map(drop))?;
            old = new;
        }
        Ok(())
    }

    fn small_files(&mut self, kubo: &Kubo) -> Result<()> {
        let root = self.write_dataset(self.round, SMALL_FILES, SMALL_BYTES, 0)?;
        let car = self.dir.join(INPUT);
        self.time(&format!("ipfs dag import, {SMALL_FILES} files of 4 KiB"), |system| {
            let said = process::capture(kubo.client_of(system.api).args(["dag", "import"]).arg(&car))?;
            ensure!(said.contains(&root) && said.contains("success"), "the root isn't pinned: {said}");
            Ok(())
        })?;
        self.read(
            &format!("get {SMALL_FILES} files as tar"),
            &format!("get?arg={root}"),
            SMALL_FILES * (TAR_HEADER_BYTES + SMALL_BYTES),
        )
    }

    /// Adds a new file with this command of `ipfs`, and returns the root.
    fn add_large_file(&mut self, kubo: &Kubo, mib: u64, command: &str) -> Result<String> {
        let file = self.dir.join(INPUT);
        let mut roots = BTreeSet::new();
        io::copy(&mut File::open("/dev/urandom")?.take(mib << 20), &mut File::create(&file)?)?;
        self.time(&format!("ipfs {command}, {mib} MiB"), |system| {
            roots.insert(process::capture(kubo.client_of(system.api).args(command.split(' ')).arg("-Q").arg(&file))?);
            Ok(())
        })?;
        let root = roots.first().filter(|_| roots.len() == 1).with_context(|| format!("the CIDs differ: {roots:?}"))?;
        Ok(root.trim().to_owned())
    }

    fn uploads(&mut self, seconds: u64) -> Result<()> {
        let load = self.load.clone();
        for (number, (command, clients)) in (1..).zip([("add", 1), ("add", 32), ("block/put", 32)]) {
            let seed = number << 32 | u64::from(self.round);
            self.each(&format!("{command}, 4 KiB, {clients} at once"), "files/s", |System { api, .. }| {
                let words = format!(
                    "{api} {command} --seed {seed} --clients {clients} --seconds {seconds} --block-bytes {SMALL_BYTES}"
                );
                let events = Run::start(&load, "uploads", words.split(' '))?.finish(LOAD_TIME_MAX)?;
                value_of(&events, "throughput").map(|rate| (rate, rate * seconds as f64))
            })?;
        }
        Ok(())
    }

    /// Writes [`INPUT`], and returns the root.
    fn write_dataset(&self, seed: u32, files: u64, bytes: u64, revision: u32) -> Result<String> {
        let words = format!("dataset --seed {seed} --blocks {files} --block-bytes {bytes} --revision {revision}");
        let root = process::capture(Command::new(&self.load).args(words.split(' ')).arg(self.dir.join(INPUT)))?;
        Ok(root.trim().to_owned())
    }

    fn read(&mut self, job: &str, command: &str, bytes_min: u64) -> Result<()> {
        self.time(job, |system| {
            ensure!(system.call(command)? >= bytes_min, "the answer is too short");
            Ok(())
        })
    }

    fn time(&mut self, job: &str, mut work: impl FnMut(&System) -> Result<()>) -> Result<()> {
        self.each(job, "ms", |system| {
            let begun = Instant::now();
            work(system).map(|()| (begun.elapsed().as_secs_f64() * 1e3, 1.0))
        })
    }

    /// Measures each system once, after the late work of all systems. Another system goes first in each round.
    ///
    /// `measure` returns the value, and the number of operations that share the CPU time.
    fn each(
        &mut self,
        job: &str,
        unit: &'static str,
        mut measure: impl FnMut(&System) -> Result<(f64, f64)>,
    ) -> Result<()> {
        let count = self.systems.len();
        let line = self.results.iter().position(|(known, ..)| known == job).unwrap_or_else(|| {
            self.results.push((job.to_owned(), unit, vec![Measured::default(); count]));
            self.results.len() - 1
        });
        let ids: Vec<u32> = self.systems.iter().flat_map(System::processes).collect();
        await_idle(&ids, &self.dir)?;
        for (index, system) in self.systems.iter().enumerate().cycle().skip(self.round as usize).take(count) {
            let nodes = system.processes();
            let spent = || nodes.iter().copied().map(cpu_seconds).sum::<Result<f64>>();
            let before = spent()?;
            let (value, operations) = measure(system).with_context(|| format!("{job}, {}", system.name))?;
            await_idle(&ids, &self.dir)?;
            let cpu_ms = (spent()? - before) * 1e3 / nodes.len() as f64 / operations.max(1.0);
            eprintln!("{job}, {}: {value:.0} {unit}, {cpu_ms:.2} ms of CPU per node", system.name);
            let measured = &mut self.results[line].2[index];
            measured.values.push(value);
            measured.cpu_ms_per_node.push(cpu_ms);
        }
        Ok(())
    }

    fn into_rows(self) -> Vec<Row> {
        let mut rows = Vec::new();
        for (job, unit, samples) in &self.results {
            for (System { name, .. }, measured) in self.systems.iter().zip(samples) {
                let cpu_ms_per_node = measured.cpu_ms_per_node.spread().map(|spread| spread.median);
                let row = Row::of(format!("{job}, {name}"), &measured.values, unit);
                rows.extend(row.map(|row| Row { cpu_ms_per_node, ..row.drawn(job, name) }));
            }
        }
        rows
    }
}

/// The name of the file that the next job uploads.
const INPUT: &str = "input";

const SMALL_FILES: u64 = 5_000;
const SMALL_BYTES: u64 = 4 << 10;
const TAR_HEADER_BYTES: u64 = 512;
