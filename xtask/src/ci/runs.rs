//! The steps that run real programs.

use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Parser;

use crate::ci::last_release;
use crate::live::programs;
use crate::live::scratch::Scratch;
use crate::sim::raft::RaftSim;
use crate::skipped::Skipped;
use crate::workspace::Workspace;
use crate::{kubo, process};

/// Builds what is missing, and returns the directory with the programs. Later calls don't wait for cargo's lock, which
/// a step in the background may hold.
pub(crate) fn build(workspace: &Workspace) -> Result<&'static PathBuf> {
    static BUILT: OnceLock<PathBuf> = OnceLock::new();
    if let Some(dir) = BUILT.get() {
        return Ok(dir);
    }
    let targets = [
        "--bin=blockraft",
        "--bin=blockraft-load",
        "--bin=blockraft-sim",
        "--bin=library-demo-rocksdb",
        "--bin=xtask-e2e",
        "--example=block_fault_test",
        "--example=check_bucket",
        "--example=fault_test",
        "--example=key_value",
        "--example=kubo_dags",
        "--example=own_transport",
        "--example=replicate",
    ];
    let dir = programs::build_as_tests(workspace, &targets)?;
    Ok(BUILT.get_or_init(|| dir))
}

/// The tests of the example `replicate` run the same program on the file log.
pub(crate) fn demo_on_rocksdb(workspace: &Workspace) -> Result<()> {
    let mut demo = Command::new(build(workspace)?.join("library-demo-rocksdb"));
    let scratch = Scratch::claim(None, "demo")?;
    demo.arg("--files").arg(workspace.root().join("docs")).arg("1").arg(scratch.path().join("members"));
    process::run_quoted(&mut demo, LIMIT)
}

/// The demo has a build of its own, with fewer features than the workspace's.
pub(crate) fn first_command(workspace: &Workspace) -> Result<()> {
    process::run_quoted(workspace.cargo().args(["xtask", "demo", "--library"]), 2 * LIMIT)
}

pub(crate) fn s3(workspace: &Workspace) -> Result<()> {
    e2e(workspace, "s3")
}

pub(crate) fn bucket(workspace: &Workspace) -> Result<()> {
    e2e(workspace, "cluster --bucket --local-mib 256 --data-mib 1024 --part-mib 128 --outage-seconds 15")
}

pub(crate) fn drill(workspace: &Workspace) -> Result<()> {
    e2e(workspace, "drill backup planned")
}

pub(crate) fn drills(workspace: &Workspace) -> Result<()> {
    e2e(workspace, "drill")?;
    ["no-renewal", "no-restore", "wrong-owner", "lost-pack", "no-keys", "deleted-key"]
        .into_iter()
        .try_for_each(|control| e2e(workspace, &format!("drill --control {control}")))
}

/// Tests the IPFS node, a state machine and a block store. No disk loses its power, so root isn't needed.
pub(crate) fn cluster(workspace: &Workspace) -> Result<()> {
    [
        "--seed 1 --seconds 20 --features all --faults kill,pause,cut,one-way",
        "--seed 1 --seconds 1 --control lost-pin",
        "--key-value --seconds 5",
        "--block-program --transport quic --seconds 1",
        "--block-program --control skipped-flush",
    ]
    .into_iter()
    .try_for_each(|kind| e2e(workspace, &format!("cluster {kind}")))
}

/// A busy machine needs a minute for the planned changes of members. After the run with files, the imports of killed
/// nodes take about half a minute to expire.
pub(crate) fn cluster_variants(workspace: &Workspace) -> Result<()> {
    [
        "--seed 1 --seconds 30",
        "--seed 1 --seconds 60 --members",
        "--seed 1 --seconds 20 --files",
        "--raft-program --partitions --seconds 1",
        "--block-program --transport tcp --store flatfs --seconds 1",
    ]
    .into_iter()
    .try_for_each(|kind| e2e(workspace, &format!("cluster {kind}")))?;
    let mut over_tcp = command(workspace, "cluster --seed 1 --seconds 10 --faults kill")?;
    run_over_custom_transport(over_tcp.arg("--server-program").arg(build(workspace)?.join("examples/own_transport")))
}

/// With blocks, the first seed has one old node and the old client, and the second has two old nodes and the new client.
/// With features and with the block program, the release also bootstraps the cluster.
pub(crate) fn upgrade(workspace: &Workspace) -> Result<()> {
    let old = last_release::find_or_build(workspace)?;
    for kind in [
        "--seed 1 --seconds 40",
        "--seed 2 --seconds 40",
        "--seed 1 --seconds 60 --features all --faults kill,pause,cut,one-way",
    ] {
        run_whole(command(workspace, &format!("cluster {kind}"))?.arg("--old").arg(&old))?;
    }
    let mut of_program = command(workspace, "cluster --block-program --store flatfs --seconds 1")?;
    run_whole(of_program.arg("--old-program").arg(old.join("examples/block_fault_test")))
}

pub(crate) fn race_controls(workspace: &Workspace) -> Result<()> {
    ["wide-unpin", "reverted-reference"]
        .into_iter()
        .try_for_each(|control| e2e(workspace, &format!("cluster --seed 1 --seconds 1 --control {control}")))
}

/// The run would also pass over QUIC, and then prove nothing.
fn run_over_custom_transport(e2e: &mut Command) -> Result<()> {
    let mut is_custom = false;
    process::run_watched(e2e, LIMIT, |line| is_custom |= line == "3 of 3 nodes serve over a custom transport")?;
    ensure!(is_custom, "not all nodes served over the transport of the example");
    Ok(())
}

pub(crate) fn restarts(workspace: &Workspace) -> Result<()> {
    e2e(workspace, "restarts")?;
    e2e(workspace, "restarts --control")
}

/// The command fails without an engine, but CI reports a missing tool as skipped.
pub(crate) fn containers(workspace: &Workspace) -> Result<()> {
    let has_engine = process::capture(Command::new("docker").arg("version")).is_ok();
    ensure!(has_engine, Skipped("no Docker engine responds".to_owned()));
    process::run_quoted(&mut command(workspace, "containers")?, 2 * LIMIT)?;
    e2e(workspace, "containers --control")
}

pub(crate) fn compare_with_kubo(workspace: &Workspace) -> Result<()> {
    ensure!(kubo::install()?.is_some(), Skipped(kubo::LACKING.to_owned()));
    e2e(workspace, "clients --compare")
}

pub(crate) fn clients(workspace: &Workspace) -> Result<()> {
    e2e(workspace, "clients")
}

/// Counts seeds and not seconds, so that all machines meet the same situations.
pub(crate) fn sim(workspace: &Workspace, arguments: &str) -> Result<()> {
    let mut simulator = Command::new(build(workspace)?.join("blockraft-sim"));
    process::run_quoted(simulator.args(arguments.split(' ')), 8 * LIMIT)
}

/// Runs both simulators from a random first seed, which each prints. A failure of one doesn't hide a failure of the other.
pub(crate) fn random_seeds(workspace: &Workspace) -> Result<()> {
    let of_node = sim(workspace, "--from random --seeds 500");
    let of_library = RaftSim::try_parse_from(["--from", "random", "--seeds", "200"])?.run(workspace);
    of_node.and(of_library)
}

fn e2e(workspace: &Workspace, arguments: &str) -> Result<()> {
    run_whole(&mut command(workspace, arguments)?)
}

fn command(workspace: &Workspace, arguments: &str) -> Result<Command> {
    let programs = build(workspace)?;
    let mut e2e = Command::new(programs.join("xtask-e2e"));
    e2e.current_dir(workspace.root()).args(arguments.split(' ')).arg("--programs").arg(programs);
    Ok(e2e)
}

/// An end-to-end test that lacks a third-party program, or can't reach its registry, says so and continues.
fn run_whole(e2e: &mut Command) -> Result<()> {
    let mut skipped = Vec::new();
    process::run_watched(e2e, LIMIT, |line| skipped.extend(line.strip_prefix("skipped: ").map(str::to_owned)))?;
    ensure!(skipped.is_empty(), Skipped(format!("in part, since {}", skipped.join("; "))));
    Ok(())
}

const LIMIT: Duration = Duration::from_secs(15 * 60);

#[cfg(test)]
mod tests {
    use super::{Command, Skipped, run_over_custom_transport, run_whole};

    #[test]
    fn a_run_over_quic_does_not_pass_for_one_over_a_custom_transport() {
        let run = |count| {
            run_over_custom_transport(Command::new("echo").args([count, "of 3 nodes serve over a custom transport"]))
        };
        assert!(run("3").is_ok());
        assert!(run("0").is_err());
    }

    #[test]
    fn a_skipped_part_is_reported_and_hides_no_failure() {
        let run = |script| run_whole(Command::new("sh").args(["-c", script])).map_err(|error| error.is::<Skipped>());
        assert_eq!(run("echo ok"), Ok(()));
        assert_eq!(run("echo skipped: no browser"), Err(true));
        assert_eq!(run("echo skipped: no browser; false"), Err(false));
    }
}
