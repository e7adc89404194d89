//! A cluster with a bucket: requests, cold reads beside a plain download, and hot reads and memory beside a cluster
//! without a bucket.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, value_parser};
use xtask::live::event::value_of;
use xtask::live::members::{GATEWAY, Lifetime, Members};
use xtask::process;

use crate::bench::kind::Kind;
use crate::bench::pairs::{Pairs, order};
use crate::bench::process_table::{await_idle, resident_mib_max};
use crate::bench::row::Row;
use crate::bench::stage::{LOAD_TIME_MAX, PutLoad, START_TIME_MAX, Stage};
use crate::bench::timed::seconds_and_mib;
use crate::proxy::DELAY;
use crate::s3::content::{Content, blocks};
use crate::s3::objects::{Objects, curl, ensure_curl};
use crate::s3::server::{self, Server};
use crate::s3::tenant::{Tenant, give_keys};

/// The sizes of the part `bucket`.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Bucket")]
pub(crate) struct BucketBench {
    /// The S3 server, which micromamba installs from conda-forge
    #[arg(long, value_enum, default_value = "garage")]
    pub(crate) server: server::Kind,

    /// The size of the cold file, in MiB
    #[arg(long, default_value_t = 1_024, value_parser = value_parser!(u64).range(1..=4_096))]
    cold_mib: u64,

    /// The setting `local_bytes` of the nodes, in MiB. A second file of this size pushes the cold file off the disks
    #[arg(long, default_value_t = 1_024, value_parser = value_parser!(u64).range(256..=1 << 20))]
    local_mib: u64,
}

/// One of the two clusters. Files are read through the first node.
struct Side {
    members: Members,
    tenant: Tenant,
    gateway: SocketAddr,
    /// The most memory of any node before the last restart, in MiB.
    peak: f64,
}

impl BucketBench {
    /// Adds rows as they are measured, so that a late failure keeps the earlier rows.
    pub(crate) fn measure(&self, stage: &mut Stage, seconds: u64, repeats: u32, rows: &mut Vec<Row>) -> Result<()> {
        ensure_curl()?;
        let dir = stage.dir().join("bucket");
        fs::create_dir(&dir).with_context(|| format!("can't create {}", dir.display()))?;
        let server = Server::start(self.server, &dir.join("server"))?;
        let proxy = &server.proxy;
        let settings = format!("local_bytes = {}\nbucket_pack_delay_seconds = 5\n", self.local_mib << 20);
        let with = Side::open(stage, &dir.join("with"), &settings, proxy.address())?;
        with.tenant.attach()?;
        let mut sides = [with, Side::open(stage, &dir.join("without"), "", proxy.address())?];

        eprintln!("a file of {} MiB, then {} MiB of ballast", self.cold_mib, self.local_mib);
        let file = dir.join("file");
        let content = Content::new(0);
        let end = blocks(self.cold_mib);
        let mut writer = File::create(&file)?;
        (0..end).try_for_each(|number| content.write(number, &mut writer))?;
        Objects(server.address()).upload(PLAIN, &file)?;
        let before = proxy.counts();
        let mut root = String::new();
        let mut ballast = String::new();
        for side in &sides {
            root = process::capture(side.tenant.command("add --quiet").arg(&file))?.trim().to_owned();
            ballast = side.tenant.add(&content, end..end + blocks(self.local_mib))?;
        }
        let gib = sides[0].tenant.drain()?.cold_bytes as f64 / f64::from(1 << 30);
        let requests = proxy.counts().since(before).requests as f64 / gib;
        rows.push(Row::new("requests of all members per GiB written", requests, "requests").within(REQUESTS_MAX));

        eprintln!("hot gets");
        let mut gets = Pairs::default();
        let cold_reads = sides[0].cold_reads()?;
        for round in 0..repeats {
            let mut pair = [0.0; 2];
            for side in order(round) {
                sides[0].tenant.drain()?;
                await_idle(&sides[0].ids(), &dir)?;
                pair[side] = sides[side].run(stage, Kind::Get, PutLoad { seconds: Some(seconds), ..LOAD })?;
            }
            gets.0.push(pair);
        }
        ensure!(sides[0].cold_reads()? == cold_reads, "hot gets have read from the bucket: raise --local-mib");
        rows.extend(with_goal(gets.rows("hot gets of 256 KiB, 16 at once", ["bucket", "none"], "MB/s"), HOT_MIN));

        sides[0].tenant.drain()?;
        for (delay, added) in [(Duration::ZERO, String::new()), (DELAY, format!(", {} ms added", DELAY.as_millis()))] {
            proxy.delay(delay);
            for (reader, name) in [(0, "cat"), (1, "gateway")] {
                let title = format!("cold file of {} MiB{added}", self.cold_mib);
                eprintln!("{title}: {name}");
                let read = |side: &Side| side.readers(&root).into_iter().nth(reader).expect("a side has two readers");
                let pairs = self.read_cold(&mut sides[0], &ballast, repeats, read, Objects(proxy.address()))?;
                rows.extend(with_goal(pairs.rows(&title, [name, &format!("plain beside {name}")], "MiB/s"), COLD_MIN));
            }
        }

        for mut reader in sides[1].readers(&root) {
            self.pace(&mut reader)?;
        }
        let [with, without] = [sides[0].peak()?, sides[1].peak()?];
        rows.push(Row::new("peak memory of the largest node: bucket", with, "MiB"));
        rows.push(Row::new("peak memory of the largest node: none", without, "MiB"));
        rows.push(
            Row::new("peak memory of the largest node: bucket - none", with - without, "MiB").within(MORE_MIB_MAX),
        );
        drop((sides, server));
        fs::remove_dir_all(&dir).with_context(|| format!("can't remove {}", dir.display()))
    }

    /// Reads the file through a node with an empty cache, in turn with a download of the same bytes as a single object.
    fn read_cold(
        &self,
        side: &mut Side,
        ballast: &str,
        repeats: u32,
        read: impl Fn(&Side) -> Command,
        plain: Objects,
    ) -> Result<Pairs> {
        let mut pairs = Pairs::default();
        for round in 0..repeats {
            let before = self.cool(side, ballast)?;
            let mut commands = [read(side), plain.download(PLAIN)];
            let mut pair = [0.0; 2];
            for index in order(round) {
                pair[index] = self.pace(&mut commands[index])?;
            }
            let fetched = side.tenant.status(0)?.traffic.read_bytes - before;
            ensure!(self.cold_mib << 20 <= fetched, "the file wasn't cold: the node fetched {fetched} bytes");
            pairs.0.push(pair);
        }
        Ok(pairs)
    }

    /// Evicts the blocks that a read has brought back: the first node forgets its reads, and then reads the ballast. Returns
    /// the bytes that the node has fetched.
    fn cool(&self, side: &mut Side, ballast: &str) -> Result<u64> {
        side.restart()?;
        for _ in 0..BALLAST_READS_MAX {
            self.pace(&mut side.readers(ballast)[1])?;
            await_idle(&side.ids(), side.members.dir())?;
            let traffic = side.tenant.status(0)?.traffic;
            // Promoted blocks take less than 3/4 of the local capacity.
            if traffic.evicted_bytes == 0 || self.cold_mib.min(self.local_mib * 3 / 4) << 20 <= traffic.evicted_bytes {
                return Ok(traffic.read_bytes);
            }
        }
        bail!("reads of the ballast don't evict the file")
    }

    /// The MiB per second of a command that writes the file to standard output.
    fn pace(&self, command: &mut Command) -> Result<f64> {
        Ok(self.cold_mib as f64 / seconds_and_mib(command.stdout(Stdio::null()))?.0)
    }
}

impl Side {
    fn open(stage: &Stage, dir: &Path, settings: &str, endpoint: SocketAddr) -> Result<Self> {
        let mut members = Members::form(&stage.programs, dir, 3, Lifetime::Ours)?;
        members.settings(settings)?;
        members.configure_http(0, &[GATEWAY], settings)?;
        let gateway = members.http(GATEWAY, 0)?;
        (0..members.count()).try_for_each(|index| give_keys(&members.data(index), endpoint))?;
        let tenant = Tenant { program: stage.programs.blockraft.clone(), client: dir.join("client"), bucket: None };
        let mut side = Self { members, tenant, gateway, peak: 0.0 };
        side.restart()?;
        Ok(side)
    }

    /// Stops the first node, and starts all that don't run.
    fn restart(&mut self) -> Result<()> {
        self.peak = self.peak()?;
        self.members.stop(0)?;
        self.members.gather(START_TIME_MAX)?;
        await_idle(&self.ids(), self.members.dir())
    }

    /// Runs a load without failures, and returns the MB per second.
    fn run(&self, stage: &mut Stage, kind: Kind, load: PutLoad) -> Result<f64> {
        let events =
            stage.run_on(&["--cluster".into(), self.members.dir().into()], kind, load)?.finish(LOAD_TIME_MAX)?;
        let failed = value_of(&events, "puts without acknowledgement")?;
        ensure!(failed == 0.0, "{failed} {}s failed in {}", kind.name(), self.members.dir().display());
        value_of(&events, "payload throughput")
    }

    /// The native client and a client of the gateway.
    fn readers(&self, root: &str) -> [Command; 2] {
        [self.tenant.command(&format!("cat --node 1 {root}")), curl(&format!("http://{}/ipfs/{root}", self.gateway))]
    }

    fn cold_reads(&self) -> Result<u64> {
        (0..self.members.count()).map(|index| Ok(self.tenant.status(index)?.traffic.cold_reads)).sum()
    }

    fn ids(&self) -> Vec<u32> {
        self.members.ids().into_iter().flatten().collect()
    }

    fn peak(&self) -> Result<f64> {
        self.ids().into_iter().try_fold(self.peak, |peak, id| Ok(peak.max(resident_mib_max(id)?)))
    }
}

/// Gives the last row, the ratio, a goal.
fn with_goal(mut rows: Vec<Row>, goal: f64) -> Vec<Row> {
    let ratio = rows.pop();
    rows.extend(ratio.map(|ratio| ratio.at_least(goal)));
    rows
}

const LOAD: PutLoad = PutLoad { block_bytes: 256 << 10, clients: 16, seconds: None, bytes_max: None };

/// The key of the file as a single object.
const PLAIN: &str = "plain";
const BALLAST_READS_MAX: u32 = 8;
const REQUESTS_MAX: f64 = 100.0;
const COLD_MIN: f64 = 0.7;
const HOT_MIN: f64 = 0.95;
const MORE_MIB_MAX: f64 = 256.0;
