//! The steps of CI, a line for each property of the main branch.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, bail, ensure};

use crate::ci::{bare, clippy, deny, dependents, features, mutations, package, platforms, providers, runs, workspaces};
use crate::skipped::Skipped;
use crate::workspace::Workspace;
use crate::{apt, kubo, process, rustdoc};

/// A check that must pass.
pub(crate) struct Step {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) run: fn(&Workspace) -> Result<()>,
    pub(crate) tier: Tier,
    pub(crate) queue: Queue,
    after: Option<Queue>,
}

impl Step {
    /// A step that every run has in the foreground.
    pub(crate) const fn new(name: &'static str, about: &'static str, run: fn(&Workspace) -> Result<()>) -> Self {
        Self { name, about, run, tier: Tier::Both, queue: Queue::Foreground, after: None }
    }

    const fn only(self, tier: Tier) -> Self {
        Self { tier, ..self }
    }

    pub(crate) const fn on(self, queue: Queue) -> Self {
        Self { queue, ..self }
    }

    /// Makes the step wait for the steps of `queue` that stand before it in the list.
    pub(crate) const fn after(self, queue: Queue) -> Self {
        Self { after: Some(queue), ..self }
    }

    pub(crate) fn waits_for(&self, earlier: &Self) -> bool {
        self.after == Some(earlier.queue)
    }
}

/// The runs that have a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tier {
    Both,
    /// Only the run without `--full`, because a step of the full run contains this one.
    Short,
    Full,
}

/// Each queue runs one step at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Queue {
    /// Has every step with timeouts of real processes, so that no two of them compete.
    Foreground,
    /// Compiles at a low priority while the foreground waits. Its steps hold cargo's lock.
    Compiler,
    /// Uses the CPU time that is left, and never holds cargo's lock for long.
    Idle,
}

/// All steps, in order.
pub(crate) const STEPS: &[Step] = &[
    Step::new("fmt", "the sources look as rustfmt wants them", fmt).on(Queue::Idle),
    Step::new("tidy", "first lines, links, manifests, banned calls", tidy).on(Queue::Idle),
    Step::new("deps", "dependencies between crates follow the layers", deps),
    Step::new(
        "light-deps",
        "the core and the interface crates pull in no storage, network or runtime, and the library no C++ or IPFS crate",
        bare::check,
    ),
    Step::new("features", "plain cargo, the demo and the tests share one build", features::check),
    Step::new("providers", "the library lets its host choose the provider of rustls", providers::check_features),
    Step::new("deny", "licences, banned crates and sources of all dependencies", deny::check),
    Step::new("lock", "the lock files of the other workspaces fit our crates", workspaces::check_locks),
    Step::new("package", "every published crate can be packed, with its licence texts", package::check),
    Step::new("programs", "the programs of the next steps build", |workspace| runs::build(workspace).map(drop)),
    Step::new("clippy", "every target builds without a warning from rustc or clippy", clippy::check)
        .on(Queue::Compiler)
        .after(Queue::Foreground),
    Step::new("doc", "the documentation builds without a warning", rustdoc::check).on(Queue::Compiler).only(Tier::Full),
    Step::new("platforms", "the Raft library compiles for Windows and macOS", platforms::check)
        .on(Queue::Idle)
        .only(Tier::Full),
    Step::new("workspaces", "every other workspace in the repository compiles", workspaces::compile)
        .on(Queue::Idle)
        .only(Tier::Full),
    Step::new("demo", "the library's demo works on the RocksDB log", runs::demo_on_rocksdb),
    Step::new("s3", "the S3 adapter, backups and restores work with a real S3 server", runs::s3),
    Step::new("cluster", "real processes keep every guarantee under kills, pauses and partitions", runs::cluster),
    Step::new("variants", "the same holds with membership changes, files, Flatfs and TCP", runs::cluster_variants)
        .only(Tier::Full),
    Step::new("drill", "the manual's procedures restore a backup and change the members", runs::drill)
        .only(Tier::Short),
    Step::new("restarts", "no request fails behind nginx and HAProxy while the nodes restart in turn", runs::restarts),
    Step::new("kubo", "commands and gateway requests get the same responses as from Kubo", runs::compare_with_kubo)
        .only(Tier::Short),
    Step::new(
        "clients",
        "unmodified IPFS clients get correct responses, also while the leader is killed",
        runs::clients,
    )
    .only(Tier::Full),
    Step::new("test", "the README's test command: the tests of the library", |workspace| test(workspace, &[]))
        .after(Queue::Compiler),
    Step::new("test-rest", "all other tests, and the doctests; no test is in neither part", |workspace| {
        test(workspace, &["--rest"])
    })
    .only(Tier::Short),
    Step::new("test-full", "all tests at their full size, with all seeds", |workspace| test(workspace, &["--full"]))
        .only(Tier::Full),
    Step::new("tutorial", "the tutorial works with Kubo's own command", tutorial),
    Step::new("ccache", "real ccache finds every result in the example build cache after its leader is killed", ccache),
    Step::new("bazel", "real Bazel builds through the example build cache while it is full", bazel).only(Tier::Full),
    Step::new(
        "large-object",
        "1 GiB passes through the example build cache in under 300 MiB per member",
        |workspace| acceptance_test(workspace.cargo(), "a_gib_goes_up_and_down_while_each_member_stays_under_300_mib"),
    )
    .only(Tier::Full),
    Step::new("seeds", "2,000 simulated clusters violate no invariant, and meet every situation", |workspace| {
        runs::sim(workspace, "--seeds 2000 --all-marks")
    })
    .after(Queue::Idle)
    .only(Tier::Full),
    Step::new("random", "both simulators violate no invariant from a random first seed", runs::random_seeds)
        .only(Tier::Full),
    Step::new("mutations", "tests and simulated clusters detect every injected bug", mutations::check).only(Tier::Full),
    Step::new("facade", "the crate blockraft compiles without features, and with single ones", features::check_facade)
        .only(Tier::Full),
    Step::new("first-command", "the README's first command builds and works", runs::first_command).only(Tier::Full),
    Step::new(
        "dependents",
        "outside the workspace, the program installs, and the programs of the README and the guides build",
        dependents::check,
    )
    .only(Tier::Full),
    Step::new(
        "released-programs",
        "the programs of the last release's user docs compile with their own manifests",
        dependents::released::check,
    )
    .only(Tier::Full),
    Step::new("tls-host", "a program's own TLS works beside QUIC, and both providers connect", providers::check_host)
        .only(Tier::Full),
    Step::new(
        "upgrade",
        "an IPFS cluster and a block program are upgraded from the last release under writes",
        runs::upgrade,
    )
    .only(Tier::Full),
    Step::new(
        "bucket",
        "a cluster stores more than its disks hold in a real S3 server, under kills and an outage",
        runs::bucket,
    )
    .only(Tier::Full),
    Step::new("drills", "every disaster recovery procedure of the manual preserves every owner's data", runs::drills)
        .only(Tier::Full),
    Step::new("controls", "the checkers of pin and reference races detect injected errors", runs::race_controls)
        .only(Tier::Full),
    Step::new("containers", "the manual's Compose commands work on Docker, and faults lose no write", runs::containers)
        .only(Tier::Full),
    Step::new(
        "restic",
        "real restic backs up to the example server while its leader is killed, prunes and restores",
        restic,
    )
    .only(Tier::Full),
    Step::new(
        "object-store",
        "blobs pass the tests of object_store, and hold a SlateDB database across a failover",
        |workspace| test_workspace(workspace, "tests/object-store/Cargo.toml"),
    )
    .only(Tier::Full),
    Step::new("ipfrs", "three members replicate the SledBlockStore of the crate ipfrs-storage", |workspace| {
        test_workspace(workspace, "tests/ipfrs/Cargo.toml")
    })
    .only(Tier::Full),
];

/// The steps that `--quick` runs.
pub(crate) const QUICK: [&str; 9] =
    ["fmt", "tidy", "deps", "light-deps", "features", "providers", "lock", "clippy", "test"];

fn fmt(workspace: &Workspace) -> Result<()> {
    process::run(workspace.cargo().args(["fmt", "--all", "--check"]), minutes(2))
}

fn tidy(workspace: &Workspace) -> Result<()> {
    crate::tidy::Tidy {}.run(workspace)
}

fn deps(workspace: &Workspace) -> Result<()> {
    crate::deps::Deps {}.run(workspace)
}

/// Uses the command line, and so tests exactly what users type.
fn test(workspace: &Workspace, options: &[&str]) -> Result<()> {
    process::run_quoted(workspace.cargo().args(["xtask", "test"]).args(options), Duration::MAX)
}

fn tutorial(workspace: &Workspace) -> Result<()> {
    const NAME: &str = "the_tutorial_works_as_written";
    let Some(ipfs) = kubo::install()? else { bail!(Skipped(kubo::LACKING.to_owned())) };
    let mut cargo = workspace.cargo();
    let mut output = String::new();
    // With the whole workspace, the binary is that of the step `test`.
    cargo.env("TEST_IPFS", ipfs).args(["test", "--locked", "--workspace", "--test=cli", "--", NAME]);
    process::run_watched(&mut cargo, minutes(30), |line| output.push_str(line))?;
    ensure!(output.contains(&format!("{NAME} ...")), "the test `{NAME}` did not run");
    Ok(())
}

fn ccache(workspace: &Workspace) -> Result<()> {
    let has_ccache = process::exists("ccache") || apt::install_as_root("ccache");
    ensure!(has_ccache, Skipped("ccache is missing; try: sudo apt-get install ccache".to_owned()));
    acceptance_test(workspace.cargo(), "every_result_is_a_remote_hit_after_the_leader_is_killed")
}

fn bazel(workspace: &Workspace) -> Result<()> {
    let mut cargo = workspace.cargo();
    cargo.env("TEST_BAZEL", crate::ci::bazel::find_or_install()?);
    acceptance_test(cargo, "builds_succeed_through_a_full_cache")
}

/// Runs a test of the examples' targets that `cargo test` leaves out.
fn acceptance_test(mut cargo: Command, name: &str) -> Result<()> {
    let mut output = String::new();
    cargo.args(["test", "--locked", "--workspace", "--test=acceptance", "--", "--nocapture", name]);
    process::run_watched(&mut cargo, minutes(30), |line| output.push_str(line))?;
    ensure!(output.contains(" 1 passed;"), "the test `{name}` did not run");
    Ok(())
}

fn restic(workspace: &Workspace) -> Result<()> {
    let has_restic = process::exists("restic") || apt::install_as_root("restic");
    ensure!(has_restic, Skipped("restic is missing; try: sudo apt-get install restic".to_owned()));
    acceptance_test(workspace.cargo(), "restic_restores_its_backup_after_a_failover_and_a_prune_frees_the_space")
}

/// Checks the format too, because the step `fmt` doesn't reach other workspaces.
fn test_workspace(workspace: &Workspace, manifest: &str) -> Result<()> {
    process::run(workspace.cargo().args(["fmt", "--check", "--manifest-path", manifest]), minutes(2))?;
    process::run_quoted(workspace.cargo().args(["test", "--locked", "--manifest-path", manifest]), minutes(45))
}

const fn minutes(minutes: u64) -> Duration {
    Duration::from_secs(minutes * 60)
}
