//! The steps of CI, a line for each property of the main branch.

use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use crate::ci::{bare, built, clients, cluster, deny, dependents, doc, seeded};
use crate::process;
use crate::workspace::Workspace;

/// A check that must pass.
pub(crate) struct Step {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) run: fn(&Workspace) -> Result<()>,
}

/// All steps in order, the quick ones first.
pub(crate) const STEPS: &[Step] = &[
    Step { name: "fmt", about: "the sources look as rustfmt wants them", run: fmt },
    Step { name: "tidy", about: "names, first lines, links, manifests, banned calls", run: tidy },
    Step { name: "arrows", about: "no arrow between crates or files points up or in a circle", run: arrows },
    Step {
        name: "bare",
        about: "the core and the transport seam pull in no storage, network or runtime",
        run: bare::check,
    },
    Step { name: "deny", about: "licences, banned crates and sources of all dependencies", run: deny::check },
    Step { name: "lock", about: "the lock file of tests/other-rafts fits our crates", run: lock },
    Step { name: "clippy", about: "no warning in any target", run: clippy },
    Step { name: "doc", about: "the documentation builds without a warning", run: doc::check },
    Step { name: "test", about: "the README's test command", run: test },
    Step { name: "package", about: "every crate can be packed for a registry", run: package },
    Step {
        name: "dependents",
        about: "from a git URL, the program installs, the README's example runs, core and client build alone",
        run: dependents::check,
    },
    Step { name: "s3", about: "the adapter, backups and a cluster with a bucket work with a real S3 server", run: s3 },
    Step { name: "sim", about: "2,000 simulated clusters break no law and meet every situation", run: sim },
    Step {
        name: "cluster",
        about: "processes under kills, pauses and changes of members keep every promise",
        run: cluster::check,
    },
    Step {
        name: "clients",
        about: "unmodified IPFS clients get right answers, also while the leader is killed",
        run: clients::check,
    },
    Step { name: "seeded", about: "tests and simulated clusters notice every known mistake", run: seeded::check },
];

/// The steps that `--quick` runs in full.
pub(crate) const QUICK: [&str; 6] = ["fmt", "tidy", "arrows", "bare", "lock", "clippy"];

/// The steps that `--quick` runs in part.
pub(crate) const SHORTENED: &[Step] = &[
    Step {
        name: "test",
        about: "without the tests of the command line and the simulator's unit tests",
        run: quick_test,
    },
    Step { name: "sim", about: "only 200 simulated clusters, which needn't meet every situation", run: quick_sim },
];

/// The step that needs only processor time, and runs at the lowest priority beside the steps of [`WAITING`].
pub(crate) const BACKGROUND: &str = "sim";

/// The steps that spend much of their time on timers and downloads.
pub(crate) const WAITING: [&str; 2] = ["cluster", "clients"];

fn fmt(workspace: &Workspace) -> Result<()> {
    process::run(workspace.cargo().args(["fmt", "--all", "--check"]), minutes(2))
}

fn tidy(workspace: &Workspace) -> Result<()> {
    crate::tidy::Tidy {}.run(workspace)
}

fn arrows(workspace: &Workspace) -> Result<()> {
    crate::arrows::Arrows::default().run(workspace)
}

/// No other step builds that workspace, whose lock file also lists the dependencies of our crates.
fn lock(workspace: &Workspace) -> Result<()> {
    let mut cargo = workspace.cargo();
    cargo.args(["update", "--workspace", "--locked", "--manifest-path", "tests/other-rafts/Cargo.toml"]);
    process::run(&mut cargo, minutes(5))
}

fn clippy(workspace: &Workspace) -> Result<()> {
    let mut cargo = workspace.cargo();
    process::run(
        cargo.args(["clippy", "--workspace", "--all-targets", "--locked", "--", "-D", "warnings"]),
        minutes(20),
    )
}

/// Uses the command line, and so tests exactly what users type.
fn test(workspace: &Workspace) -> Result<()> {
    process::run_quoted(workspace.cargo().args(["xtask", "test"]), minutes(45))
}

fn quick_test(workspace: &Workspace) -> Result<()> {
    process::run_quoted(workspace.cargo().args(["xtask", "test", "--quick"]), minutes(45))
}

/// Packs without building, which would compile every crate once more.
fn package(workspace: &Workspace) -> Result<()> {
    let mut cargo = workspace.cargo();
    cargo.args(["package", "--workspace", "--no-verify", "--locked", "--allow-dirty"]);
    process::run(&mut cargo, minutes(5))
}

fn s3(workspace: &Workspace) -> Result<()> {
    let programs = built::programs(workspace)?;
    let bucket = "cluster --bucket --local-mib 256 --data-mib 1024 --part-mib 128 --outage-seconds 15";
    ["s3", bucket].into_iter().try_for_each(|line| {
        let mut xtask = workspace.cargo();
        process::run_quoted(xtask.arg("xtask").args(line.split(' ')).arg("--programs").arg(&programs), minutes(15))
    })
}

/// The same number of seeds everywhere, however fast the machine: the same seeds lead to the same situations.
fn sim(workspace: &Workspace) -> Result<()> {
    let mut simulator = Command::new("nice");
    simulator.args(["-n", "19"]).arg(built::programs(workspace)?.join("blockraft-sim"));
    process::run_quoted(simulator.args(["--seeds", "2000", "--all-marks"]), minutes(15))
}

fn quick_sim(workspace: &Workspace) -> Result<()> {
    let mut simulator = Command::new(built::programs(workspace)?.join("blockraft-sim"));
    process::run(simulator.args(["--seeds", "200"]), minutes(5))
}

const fn minutes(minutes: u64) -> Duration {
    Duration::from_secs(minutes * 60)
}
