//! Fresh clusters for measurements, and loads of puts.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xtask::live::event::value_of;
use xtask::live::load::Run;
use xtask::live::members::{API, GATEWAY, Lifetime, Members};
use xtask::live::network::Network;
use xtask::live::programs::Programs;
use xtask::live::signal;
use xtask::process;

use crate::bench::kind::Kind;

/// Makes clusters, and loads with new blocks every time.
#[derive(Debug)]
pub(crate) struct Stage {
    pub(crate) programs: Programs,
    pub(crate) network: Network,
    dir: PathBuf,
    loads: u64,
}

/// A load of puts.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PutLoad {
    pub(crate) block_bytes: u64,
    pub(crate) clients: u32,
    /// The end of the load; without a limit, it continues until dropped.
    pub(crate) seconds: Option<u64>,
    pub(crate) bytes_max: Option<u64>,
}

impl Stage {
    pub(crate) fn new(programs: Programs, dir: &Path) -> Self {
        Self { programs, network: Network::Loopback, dir: dir.to_owned(), loads: 0 }
    }

    /// The directory for temporary files, removed after the run.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Three nodes that don't run yet.
    pub(crate) fn form(&self) -> Result<Members> {
        let dir = self.dir.join("cluster");
        // A failed part leaves the directory behind.
        if dir.exists() {
            fs::remove_dir_all(&dir).with_context(|| format!("can't remove {}", dir.display()))?;
        }
        Members::form(&self.programs, &dir, 3, Lifetime::Ours)
    }

    /// Three running nodes with HTTP servers and further `settings`.
    pub(crate) fn serve_http(&self, settings: &str) -> Result<Members> {
        let mut members = self.form()?;
        (0..members.count()).try_for_each(|index| members.configure_http(index, &[API, GATEWAY], settings))?;
        members.gather(START_TIME_MAX).map(|()| members)
    }

    /// Ends the cluster and frees space for the next.
    pub(crate) fn clear(&self, members: Members) -> Result<()> {
        let dir = members.dir().to_owned();
        drop(members);
        fs::remove_dir_all(&dir).with_context(|| format!("can't remove {}", dir.display()))
    }

    /// Writes [`CAR`], and returns the CIDs of the root and of a leaf.
    pub(crate) fn write_car(&self, blocks: u64, block_bytes: u64) -> Result<[String; 2]> {
        let mut command = Command::new(&self.programs.load);
        // The seeds of the stage begin at 1.
        command.args(format!("car --seed 0 --blocks {blocks} --block-bytes {block_bytes}").split(' '));
        let cids = process::capture(command.arg(self.dir().join(CAR)))?;
        serde_json::from_str(&cids).context("the load generator names no root and leaf")
    }

    /// `blockraft` in the directory of the stage, without input or output, as a client of the cluster in `cluster`.
    pub(crate) fn command(&self, cluster: &Path) -> Command {
        let mut command = signal::bound_to_parent(&self.programs.blockraft);
        command.current_dir(&self.dir).env("BLOCKRAFT_CLIENT", cluster.join("client"));
        command.stdin(Stdio::null()).stdout(Stdio::null());
        command
    }

    /// Starts putting new blocks.
    pub(crate) fn put(&mut self, members: &Members, load: PutLoad) -> Result<Run> {
        self.put_on(&["--cluster".into(), members.dir().into()], load)
    }

    /// Starts putting new blocks on the servers that `target` names to the load generator.
    fn put_on(&mut self, target: &[OsString], load: PutLoad) -> Result<Run> {
        self.run_on(target, Kind::Put, load)
    }

    /// Puts so many blocks of [`FILL_BYTES`], and returns the blocks per second.
    pub(crate) fn fill(&mut self, target: &[OsString], blocks: u64, clients: u32) -> Result<f64> {
        let load = PutLoad {
            block_bytes: FILL_BYTES,
            clients,
            seconds: None,
            bytes_max: Some(blocks.saturating_mul(FILL_BYTES)),
        };
        let events = self.put_on(target, load)?.finish(LOAD_TIME_MAX)?;
        ensure!(
            value_of(&events, "puts without acknowledgement")? == 0.0,
            "puts have failed while the store was filled"
        );
        value_of(&events, "throughput")
    }

    /// Starts a load of any kind.
    pub(crate) fn run_on(&mut self, target: &[OsString], kind: Kind, load: PutLoad) -> Result<Run> {
        self.loads += 1;
        let PutLoad { block_bytes, clients, seconds, bytes_max } = load;
        let options = [
            ("--seed", Some(self.loads)),
            ("--block-bytes", Some(block_bytes)),
            ("--clients", Some(u64::from(clients))),
            ("--seconds", Some(seconds.unwrap_or(FOR_EVER_SECONDS))),
            ("--bytes-max", bytes_max),
        ];
        let options = options.into_iter().filter_map(|(name, value)| Some([name.into(), value?.to_string().into()]));
        let (command, words) = kind.command().split_first().context("each kind has a command")?;
        let words = words.iter().map(OsString::from).chain(target.iter().cloned()).chain(options.flatten());
        Run::start(&self.programs.load, command, words)
    }
}

/// The length of the blocks that fill a store.
pub(crate) const FILL_BYTES: u64 = 128;

/// The name of the CAR file in the directory of the stage.
pub(crate) const CAR: &str = "graph.car";

/// How long a cluster may take to elect a leader.
pub(crate) const START_TIME_MAX: Duration = Duration::from_secs(30);

/// The time limit for a load.
pub(crate) const LOAD_TIME_MAX: Duration = Duration::from_secs(1_800);

const FOR_EVER_SECONDS: u64 = 24 * 3_600;
