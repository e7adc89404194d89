//! The steps of CI, a line for each property of the main branch.

use std::time::Duration;

use anyhow::{Result, bail, ensure};

use crate::api::Api;
use crate::ci::{bare, deny, dependents, doc, package, runs, seeded};
use crate::skipped::Skipped;
use crate::workspace::Workspace;
use crate::{kubo, process};

/// A check that must pass.
pub(crate) struct Step {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) when: When,
    pub(crate) run: fn(&Workspace) -> Result<()>,
}

/// The place of a step in a run. The first three belong to the first tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum When {
    /// At the beginning, with the whole machine.
    Alone,
    /// The step spends much of its time on timers and downloads.
    Waiting,
    /// The step needs only processor time, and runs at the lowest priority beside the waiting steps.
    Background,
    /// The start of the second tier, unless the machine is so slow that CI would be aborted.
    Afterwards {
        /// The step takes up to about this share of the first tier's time.
        percent: u32,
    },
    /// The second tier, when it is the step's turn or time allows.
    Rotating {
        /// In a clean clone, the step takes up to about this share of the first tier's time.
        percent: u32,
        /// The step gets priority if the path of a changed file contains one of these.
        paths: &'static [&'static str],
    },
}

/// All steps, in order.
pub(crate) const STEPS: &[Step] = &[
    Step { name: "fmt", about: "the sources look as rustfmt wants them", when: When::Alone, run: fmt },
    Step { name: "tidy", about: "names, first lines, links, manifests, banned calls", when: When::Alone, run: tidy },
    Step {
        name: "arrows",
        about: "dependencies between crates and files follow the layers, without cycles",
        when: When::Alone,
        run: arrows,
    },
    Step {
        name: "bare",
        about: "the core and the interface crates pull in no storage, network or runtime, and RaftNode few packages",
        when: When::Alone,
        run: bare::check,
    },
    Step {
        name: "deny",
        about: "licences, banned crates and sources of all dependencies",
        when: When::Alone,
        run: deny::check,
    },
    Step { name: "lock", about: "the lock files outside the workspace fit our crates", when: When::Alone, run: lock },
    Step {
        name: "package",
        about: "every published crate can be packed, with its licence texts and guides",
        when: When::Alone,
        run: package::check,
    },
    Step { name: "test", about: "the README's test command: the fast suite", when: When::Alone, run: test },
    Step {
        name: "test-rest",
        about: "all other tests and the full sizes; no test is in neither part",
        when: When::Alone,
        run: test_rest,
    },
    Step { name: "tutorial", about: "the tutorial works with Kubo's own command", when: When::Alone, run: tutorial },
    Step {
        name: "programs",
        about: "the programs of the next steps build",
        when: When::Alone,
        run: |workspace| runs::build(workspace).map(drop),
    },
    Step {
        name: "s3",
        about: "the S3 adapter, backups and restores work with a real S3 server",
        when: When::Waiting,
        run: runs::s3,
    },
    Step {
        name: "cluster",
        about: "real processes keep every guarantee under kills, pauses, partitions and membership changes",
        when: When::Waiting,
        run: runs::cluster,
    },
    Step {
        name: "drill",
        about: "the manual's procedures restore a backup and change the members",
        when: When::Waiting,
        run: runs::drill,
    },
    Step {
        name: "restarts",
        about: "no request fails behind nginx while the nodes restart one after another",
        when: When::Waiting,
        run: runs::restarts,
    },
    Step {
        name: "clients",
        about: "unmodified IPFS clients get correct responses, also while the leader is killed",
        when: When::Waiting,
        run: runs::clients,
    },
    Step { name: "clippy", about: "no warning in any target", when: When::Background, run: clippy },
    Step { name: "doc", about: "the documentation builds without a warning", when: When::Background, run: doc::check },
    Step {
        name: "sim",
        about: "200 simulated clusters violate no invariant",
        when: When::Background,
        run: |workspace| runs::sim(workspace, "--seeds 200"),
    },
    Step {
        name: "seeds",
        about: "2,000 simulated clusters violate no invariant, and meet every situation",
        when: When::Afterwards { percent: 25 },
        run: |workspace| runs::sim(workspace, "--seeds 2000 --all-marks"),
    },
    Step {
        name: "seeded",
        about: "tests and simulated clusters detect every injected bug",
        when: When::Rotating {
            percent: 38,
            paths: &[
                "mistakes",
                "seeded",
                "-core/",
                "-driver/",
                "-exchange/",
                "-catalog/",
                "-member/",
                "-keeper/",
                "-cold/",
                "-node/",
                "-peers/",
                "-raft/src/",
                "-raft-blocks/src/",
                "-sim/",
            ],
        },
        run: seeded::check,
    },
    Step {
        name: "api",
        about: "the published crates offer all that the last release did",
        when: When::Rotating { percent: 45, paths: &["/src/lib.rs", "xtask/src/api"] },
        run: |workspace| Api::whole().run(workspace),
    },
    Step {
        name: "dependents",
        about: "outside the workspace, the program installs, and the programs of the README and the guides build",
        when: When::Rotating {
            percent: 30,
            paths: &[
                "Cargo.",
                "README.md",
                "state-machine.md",
                "embedding.md",
                "build.rs",
                "/examples/",
                "ci/dependents",
            ],
        },
        run: dependents::check,
    },
    Step {
        name: "bucket",
        about: "a cluster stores more than its disks hold in a real S3 server, under kills and an outage",
        when: When::Rotating { percent: 20, paths: &["bucket", "-cold/", "-packs/", "-objects", "-backup/"] },
        run: runs::bucket,
    },
    Step {
        name: "drills",
        about: "every disaster recovery procedure of the manual preserves every owner's data",
        when: When::Rotating { percent: 25, paths: &["drill", "recover", "restore", "takeover"] },
        run: runs::drills,
    },
    Step {
        name: "ipfrs",
        about: "three members replicate the SledBlockStore of the crate ipfrs-storage",
        when: When::Rotating { percent: 15, paths: &["tests/ipfrs/", "-raft-blocks/src/"] },
        run: ipfrs,
    },
];

/// The steps that `--quick` runs.
pub(crate) const QUICK: [&str; 8] = ["fmt", "tidy", "arrows", "bare", "lock", "test", "clippy", "sim"];

fn fmt(workspace: &Workspace) -> Result<()> {
    process::run(workspace.cargo().args(["fmt", "--all", "--check"]), minutes(2))
}

fn tidy(workspace: &Workspace) -> Result<()> {
    crate::tidy::Tidy {}.run(workspace)
}

fn arrows(workspace: &Workspace) -> Result<()> {
    crate::arrows::Arrows::default().run(workspace)
}

/// The first tier doesn't build these workspaces, whose lock files also list the dependencies of our crates.
fn lock(workspace: &Workspace) -> Result<()> {
    [IPFRS_MANIFEST, "tests/other-rafts/Cargo.toml"].into_iter().try_for_each(|manifest| {
        let mut cargo = workspace.cargo();
        process::run(cargo.args(["update", "--workspace", "--locked", "--manifest-path", manifest]), minutes(5))
    })
}

fn clippy(workspace: &Workspace) -> Result<()> {
    let mut cargo = process::nice(&workspace.cargo());
    process::run_quoted(
        cargo.args(["clippy", "--workspace", "--all-targets", "--locked", "--", "-D", "warnings"]),
        minutes(45),
    )
}

/// Uses the command line, and so tests exactly what users type.
fn test(workspace: &Workspace) -> Result<()> {
    process::run_quoted(workspace.cargo().args(["xtask", "test"]), Duration::MAX)
}

fn test_rest(workspace: &Workspace) -> Result<()> {
    process::run_quoted(workspace.cargo().args(["xtask", "test", "--rest"]), Duration::MAX)
}

fn tutorial(workspace: &Workspace) -> Result<()> {
    const NAME: &str = "the_tutorial_works_as_written";
    let Some(ipfs) = kubo::install()? else { bail!(Skipped(kubo::LACKING.to_owned())) };
    let (mut cargo, mut output) = (workspace.cargo(), String::new());
    // With the whole workspace, the binary is that of the step `test`.
    cargo.env("TEST_IPFS", ipfs).args(["test", "--locked", "--workspace", "--test=cli", "--", NAME]);
    process::run_watched(&mut cargo, minutes(30), |line| output.push_str(line))?;
    ensure!(output.contains(&format!("{NAME} ...")), "the test `{NAME}` did not run");
    Ok(())
}

/// Checks the format too, because a test counts the adapter's lines.
fn ipfrs(workspace: &Workspace) -> Result<()> {
    process::run(workspace.cargo().args(["fmt", "--check", "--manifest-path", IPFRS_MANIFEST]), minutes(2))?;
    process::run_quoted(workspace.cargo().args(["test", "--locked", "--manifest-path", IPFRS_MANIFEST]), minutes(45))
}

const IPFRS_MANIFEST: &str = "tests/ipfrs/Cargo.toml";

const fn minutes(minutes: u64) -> Duration {
    Duration::from_secs(minutes * 60)
}
