//! `cargo xtask cluster --key-value`: processes of the example `key_value`, used only through their input and output.

mod cases;
pub(crate) mod checker;
mod failure;
pub(crate) mod group;
pub(crate) mod member;
mod presence;
pub(crate) mod protocol;
pub(crate) mod races;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::{Args, value_parser};
use xtask::live::programs::{self, Choice};
use xtask::live::scratch::Scratch;
use xtask::workspace::Workspace;

use crate::cluster::key_value::group::{Group, Route};
use crate::cluster::key_value::races::Fault;

/// The options of a run of the example.
#[derive(Debug, Args)]
#[command(next_help_heading = "With the example key_value")]
pub(crate) struct KeyValueRun {
    /// Instead of the block store, check `RaftNode`: large commands, lagging and wiped members, a crash during a
    /// snapshot's installation, --seconds of kills and cut links, and the memory during a join (on Linux)
    #[arg(long, conflicts_with_all = OTHER_RUNS)]
    pub(crate) key_value: bool,

    /// The size of the state at the join, in MiB. Each of four members holds it in memory
    #[arg(long, default_value_t = cases::STATE_MIB, value_parser = value_parser!(u64).range(cases::STATE_MIB..=1 << 16), requires = "key_value", conflicts_with_all = OTHER_RUNS)]
    snapshot_mib: u64,
}

impl KeyValueRun {
    /// Each case continues with the group of the last, so that one compaction serves all.
    pub(crate) fn play(&self, program: &Path, dir: &Path, seed: u64, time: Duration) -> Result<()> {
        let begun = Instant::now();
        let report = |case: &'static str, result: Result<String>| {
            result.context(case).map(|seen| println!("{:>4} s  {case}: {seen}", begun.elapsed().as_secs()))
        };
        report("control", races::control(Group::new(program, dir.join("control"))?))?;
        let group = &mut Group::new(program, dir.join("group"))?;
        report("growth", cases::growth(group))?;
        report("large", cases::large(group))?;
        report("behind", cases::behind(group))?;
        report("split", cases::split(group))?;
        report("wiped", cases::wiped(group))?;
        report("installation", cases::installation(group))?;
        group.start(&group.ids(), &group.ids(), Route::Relayed)?;
        report("faults", races::under_faults(group, &FAULTS, Route::Relayed, seed, time))?;
        report("join", cases::join(group, self.snapshot_mib))?;
        group.shut_down()
    }
}

/// Calls `play` with the working directory, which is kept after a failure.
pub(crate) fn run(program: &Path, scratch: Scratch, seed: u64, play: impl FnOnce(&Path) -> Result<()>) -> Result<()> {
    println!("{}, seed {seed}; {}", program.display(), scratch.path().display());
    let played = play(scratch.path());
    match played {
        Ok(()) => println!("All checks passed."),
        Err(_) => println!("Kept: {} (logs, data)", scratch.keep()?.display()),
    }
    played
}

/// The example below the chosen directory. Without a choice, builds it.
pub(crate) fn program(workspace: &Workspace, choice: &Choice, example: &str) -> Result<PathBuf> {
    let build = || programs::build_as_tests(workspace, &["--example", example]);
    let path = choice.programs.clone().map_or_else(build, Ok)?.join("examples").join(example);
    path.canonicalize().with_context(|| format!("can't find {}", path.display()))
}

const FAULTS: [Fault; 6] = [
    Fault::CutReadingLeader,
    Fault::KillLeader,
    Fault::CutResponses,
    Fault::KillFollower,
    Fault::CutLeader,
    Fault::KillAll,
];

const OTHER_RUNS: [&str; 9] =
    ["Selection", "BucketRun", "clients", "nodes", "log_entries", "threads", "old", "server_program", "release"];
