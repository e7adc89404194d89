//! `cargo xtask cluster --bucket`: three nodes take more than fits on their disks, with a real S3 server on loopback.

mod check;
mod data;
mod disk_usage;
mod fill;
mod fixture;
mod join;
mod restore;
mod space;

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, value_parser};
use xtask::live::members::Members;
use xtask::live::number_format;

use crate::cluster::bucket::check::{BucketControl, Check};
use crate::cluster::bucket::data::Data;
use crate::cluster::bucket::fixture::{BucketFixture, LEVEL_TIME_MAX, mib};
use crate::cluster::rng::SeededRng;
use crate::s3::content::{BLOCK_BYTES, blocks};
use crate::s3::objects::{Objects, ensure_curl};
use crate::s3::server::{Kind, Server};
use crate::s3::tenant::Tenant;

/// The options of a run with a bucket.
#[derive(Debug, Args)]
#[command(next_help_heading = "With a bucket")]
pub(crate) struct BucketRun {
    /// Test tiered storage instead of histories: store more data than the nodes hold, under kills and a bucket outage;
    /// then test a join, a restore, and that space is freed (needs micromamba and curl). Together with workload or
    /// fault options, this selects the features blocks, bucket and eviction
    #[arg(long)]
    pub(crate) bucket: bool,

    /// The S3 server, which micromamba installs from conda-forge
    #[arg(long, value_enum, default_value = "garage", requires = "bucket", conflicts_with_all = OTHER_RUNS)]
    server: Kind,

    /// The setting `local_bytes` of the nodes, in MiB
    #[arg(long, default_value_t = 1_024, value_parser = value_parser!(u64).range(256..=1 << 20), requires = "bucket", conflicts_with_all = OTHER_RUNS)]
    local_mib: u64,

    /// How much is put, in MiB: at least four times --local-mib
    #[arg(long, default_value_t = 10_240, value_parser = value_parser!(u64).range(..=1 << 22), requires = "bucket", conflicts_with_all = OTHER_RUNS)]
    data_mib: u64,

    /// How much of the data stays for the restore and the five rounds, in MiB. These write about eight times as much
    /// to the server, and Garage frees space late
    #[arg(long, default_value_t = 1_024, value_parser = value_parser!(u64).range(64..), requires = "bucket", conflicts_with_all = OTHER_RUNS)]
    part_mib: u64,

    /// How long the bucket is down, in seconds
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u64).range(1..=600), requires = "bucket", conflicts_with_all = OTHER_RUNS)]
    outage_seconds: u64,

    /// Negative control: inject this fault, and succeed only if a check detects it
    #[arg(long, value_enum, value_name = "WHAT", requires = "bucket", conflicts_with_all = OTHER_RUNS)]
    bucket_control: Option<BucketControl>,
}

impl BucketRun {
    /// Refuses sizes that would leave a stage without work.
    pub(crate) fn check(&self) -> Result<()> {
        ensure!(4 * self.local_mib <= self.data_mib, "--data-mib must be at least four times --local-mib");
        ensure!(self.part_mib <= self.data_mib, "--part-mib must be at most --data-mib");
        Ok(())
    }

    /// Plays all stages on `members`, which don't run yet.
    pub(crate) fn run(&self, members: &mut Members, program: &Path, seed: u64) -> Result<()> {
        ensure_curl()?;
        let server = Server::start(self.server, &members.dir().join("server"))?;
        let tenant = Tenant {
            program: program.to_owned(),
            client: members.dir().join("client"),
            bucket: Some(server.proxy.address()),
        };
        let mut fixture = BucketFixture {
            members,
            data: Data::new(tenant, seed),
            proxy: &server.proxy,
            objects: Objects(server.address()),
            rng: SeededRng::new(seed),
            fresh: 0..,
            local_bytes: self.local_mib << 20,
            control: self.bucket_control,
            peaks: Vec::new(),
            begun: Instant::now(),
        };
        let played = self.play(&mut fixture);
        let peaks: Vec<String> = fixture.peaks.iter().map(|peak| mib(peak.bytes())).collect();
        println!("the most bytes in segments, by node: {}; the bound: {}", peaks.join(", "), mib(fixture.local_bytes));
        match (self.bucket_control, played) {
            (None, Ok(())) => println!("Every byte came back, and every bound held."),
            (Some(_), Ok(())) => bail!("the fault went unnoticed: the check has no teeth"),
            (Some(control), Err(error)) if error.downcast_ref() == Some(&control.check()) => {
                println!("Found out, as it must be: {error:#}");
            }
            (_, Err(error)) => {
                print_warnings(&fixture.members.dir().join("logs"));
                return Err(error);
            }
        }
        Ok(())
    }

    fn play(&self, fixture: &mut BucketFixture<'_>) -> Result<()> {
        fixture.members.settings(&fixture.settings())?;
        (0..fixture.members.count()).try_for_each(|index| fixture.launch(index))?;
        fixture.members.level(LEVEL_TIME_MAX)?;
        let (blocks, early) = (blocks(self.data_mib), blocks(self.local_mib / 4));
        let numbers = fill::next(fixture, early);
        fixture.data.put(numbers).context("before the attachment")?;
        if fixture.control == Some(BucketControl::EarlyJoin) {
            return join::check(fixture);
        }
        fixture.data.tenant.attach()?;
        fixture.passed(&format!("put {} in blocks of 256 KiB, then attached the bucket", mib(fixture.data.bytes())))?;
        ensure!(
            fixture.peaks.iter().all(|peak| fixture.data.bytes() / 2 < peak.bytes()),
            "the samples miss the segments"
        );

        fill::under_kills(fixture, blocks / 4)?;
        fill::beside_laggard(fixture, blocks * 5 / 16)?;
        fill::through_outage(fixture, blocks - fixture.fresh.start, Duration::from_secs(self.outage_seconds))?;
        read_all(fixture)?;
        join::check(fixture)?;

        let surplus: Vec<u64> = fixture.data.live.keys().copied().skip(self::blocks(self.part_mib) as usize).collect();
        fixture.data.delete(&surplus)?;
        fixture.data.tenant.work("bucket purge")?;
        fixture.passed(&format!("deleted and purged all but {}, for the further stages", mib(fixture.data.bytes())))?;
        restore::check(fixture)?;
        space::check(fixture)?;
        let counts = fixture.proxy.counts();
        let requests = number_format::count(counts.requests);
        let up = mib(counts.up);
        let down = mib(counts.down);
        fixture.passed(&format!("{requests} requests to the bucket in all, with {up} up and {down} down"))
    }
}

fn read_all(fixture: &mut BucketFixture<'_>) -> Result<()> {
    let status = fixture.data.tenant.drain()?;
    fixture.passed(&format!("{} are cold, in {} packs", mib(status.cold_bytes), status.packs))?;
    if fixture.control == Some(BucketControl::LostPack) {
        let mut packs = fixture.objects.list(&format!("{}/packs", fixture.data.tenant.prefix()?))?;
        fixture.objects.delete(&packs.pop_first().context("the folder has no pack")?.0)?;
    }
    for index in 0..fixture.members.count() {
        let begun = Instant::now();
        let cold = fixture.data.read_through(index, usize::MAX).context(Check::Reads)?;
        let all = mib(fixture.data.bytes());
        let time = number_format::time(begun.elapsed());
        fixture.passed(&format!(
            "read {all} through node {} in {time}, {} cold",
            index + 1,
            mib(cold * BLOCK_BYTES)
        ))?;
    }
    Ok(())
}

/// Prints the last warnings and errors of every node.
fn print_warnings(logs: &Path) {
    for entry in fs::read_dir(logs).into_iter().flatten().flatten() {
        let log = fs::read_to_string(entry.path()).unwrap_or_default();
        let is_warning = |line: &&str| ["WARN", "ERROR", "panicked at"].iter().any(|word| line.contains(word));
        let lines: Vec<&str> = log.lines().filter(is_warning).collect();
        for line in &lines[lines.len().saturating_sub(WARNINGS_MAX)..] {
            println!("{}: {line}", entry.file_name().display());
        }
    }
}

/// The options that the stages would ignore.
const OTHER_RUNS: [&str; 12] = [
    "all",
    "features",
    "faults",
    "seconds",
    "clients",
    "nodes",
    "log_entries",
    "members",
    "files",
    "power_cut",
    "old",
    "control",
];

const WARNINGS_MAX: usize = 8;
