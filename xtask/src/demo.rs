//! `cargo xtask demo`: shows the purpose of the store, on this machine and with real files.
//!
//! The demo takes a minute or two. Three processes form a cluster. A tree of files goes in as blocks and comes back
//! from another node. In the middle of writing, the leader is killed, and the writes continue without it. The node
//! comes back and catches up, and at the end every acknowledged block is read from every node. No process is left
//! running unless `--keep` is given. With `--library`, the members are `RaftNode`s instead of IPFS nodes.

pub(crate) mod library;
mod report;
mod screen;
mod steps;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use clap::Args;

use crate::demo::library::{LibraryDemo, Log};
use crate::demo::screen::Screen;
use crate::demo::steps::DemoRun;
use crate::live::members::{Lifetime, Members};
use crate::live::programs::{Choice, Programs};
use crate::live::scratch::Scratch;
use crate::workspace::Workspace;

/// Start a cluster, store real files, kill the leader, and verify that no block is lost
#[derive(Debug, Args)]
pub(crate) struct Demo {
    /// Run the Raft library's replicated block store, which needs only Rust and a C compiler, instead of the IPFS node
    #[arg(long)]
    library: bool,

    /// With --library, the Raft log [default: file]
    #[arg(long, requires = "library")]
    log: Option<Log>,

    /// Leave the cluster running and say how to use it; with --library, keep only the members' data
    #[arg(long)]
    keep: bool,

    /// The files to store, instead of the sources of this project's dependencies; they are only read
    #[arg(long, value_name = "DIR")]
    tree: Option<PathBuf>,

    /// How much of the files to store, in MiB; with --library, the members need about eight times as much space [default: 128, or 32 with --library]
    #[arg(long)]
    mib: Option<u64>,

    /// Create the cluster's directory in this existing one, instead of in the system's temporary directory
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    #[command(flatten)]
    choice: Choice,
}

impl Demo {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let tree = match &self.tree {
            Some(tree) => fs::canonicalize(tree).with_context(|| format!("can't read {}", tree.display()))?,
            None => sources_of_dependencies(workspace)?,
        };
        if self.library {
            let demo = LibraryDemo {
                log: self.log.unwrap_or(Log::File),
                tree,
                mib: self.mib.unwrap_or(32),
                parent: self.dir,
                keep: self.keep,
                programs: self.choice.programs,
            };
            return demo.run(workspace);
        }
        let programs = Programs::for_demo(workspace, &self.choice)?;
        let scratch = Scratch::claim(self.dir.as_deref(), "demo")?;
        let directory = scratch.path().join("cluster");

        let screen = Screen::new();
        screen.title("A cluster of three nodes on this machine");
        let lifetime = if self.keep { Lifetime::ItsOwn } else { Lifetime::Ours };
        let members = Members::form(&programs, &directory, 3, lifetime)?;
        let mut demo_run = DemoRun { screen, members, tree, bytes_max: self.mib.unwrap_or(128) << 20 };
        let played = demo_run.play();
        let DemoRun { screen, mut members, .. } = demo_run;
        let report = match played {
            Ok(report) => report,
            Err(error) => {
                let fallen = members.fallen();
                drop(members);
                bail!("{error:#}{}\nLogs and data are kept in {}", lines(&fallen), scratch.keep()?.display());
            }
        };
        let whole = report.is_whole();
        let next = match (self.keep, whole) {
            (true, _) => stay(&programs, members, &directory),
            (false, true) => {
                stop(members);
                NEXT.to_owned()
            }
            (false, false) => format!("The history, the logs and the data are in {}", directory.display()),
        };
        let text = report.render(&next);
        screen.title("Report");
        print!("{text}");
        if self.keep || !whole {
            let kept = scratch.keep()?;
            fs::write(kept.join("report.txt"), &text).context("can't write the report")?;
        }
        if !whole {
            bail!("the cluster did not keep its promise; everything is kept in {}", directory.display());
        }
        Ok(())
    }
}

/// Leaves the cluster running, and returns instructions for the user.
fn stay(programs: &Programs, members: Members, directory: &Path) -> String {
    let ids: Vec<String> = members.release().iter().map(u32::to_string).collect();
    let blockraft = programs.blockraft.display();
    format!(
        "The cluster stays up. Use it:\n    export BLOCKRAFT_CLIENT={}\n    {blockraft} status\n    \
         echo hello | {blockraft} put -\nStop it, and remove it a few seconds later:\n    kill {}\n    rm -r {}",
        directory.join("client").display(),
        ids.join(" "),
        directory.parent().unwrap_or(directory).display()
    )
}

fn stop(mut members: Members) {
    for index in 0..members.count() {
        let _killed_otherwise = members.stop(index);
    }
}

fn lines(sentences: &[String]) -> String {
    sentences.iter().map(|sentence| format!("\n{sentence}")).collect()
}

/// Real files that are on every machine with a build of this project.
fn sources_of_dependencies(workspace: &Workspace) -> Result<PathBuf> {
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = home.or_else(|| std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".cargo")));
    let sources = home.map(|home| home.join("registry").join("src")).filter(|directory| directory.is_dir());
    match sources {
        Some(sources) => Ok(sources),
        None => Ok(workspace.root().to_owned()),
    }
}

const NEXT: &str = "Next: `target/debug/blockraft dev` starts a cluster that you can use; docs/tutorial.md shows how.";
