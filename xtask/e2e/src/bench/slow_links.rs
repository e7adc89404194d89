//! `cargo xtask bench slow-links`: transfers blocks of 2 MiB over slow and lossy network lines.
//!
//! The result shows the throughput beside the capacity of each line. The nodes are real processes, and the blocks go
//! through the command line as users run it, with its usual time-out. Each line is tried in two places: between the
//! client and all nodes, and before each node, between the node and the others. Every row has its own clusters, relays
//! and blocks.

mod between;
mod line;
mod passage;
mod user;

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use clap::Args;
use xtask::live::members::{Lifetime, Members};
use xtask::live::ports::free_addresses;
use xtask::live::programs::{Choice, Profile, Programs};
use xtask::live::scratch::Scratch;
use xtask::workspace::Workspace;

use crate::bench::slow_links::between::Between;
use crate::bench::slow_links::line::{LINES, Line};
use crate::bench::slow_links::passage::{Passage, table};
use crate::bench::slow_links::user::User;

/// Put and get 2 MiB blocks over emulated network links, and print the throughput
///
/// The links have a 300 ms round trip with up to 20 ms of jitter each way; 2 % packet loss; a limit of 2 Mbit/s; or all
/// three. They are placed first between client and nodes, and then between the nodes.
#[derive(Debug, Args)]
pub(crate) struct Lines {
    /// How many blocks a command puts or gets in the second half of each row
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..))]
    at_once: u16,

    /// Test only links with this word in their name
    #[arg(long, value_name = "WORD")]
    only: Option<String>,

    /// Test links only in this position
    #[arg(long, value_enum)]
    between: Option<Between>,

    /// Create the working directory here instead of in the system's temporary directory
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    #[command(flatten)]
    choice: Choice,
}

impl Lines {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let programs = Programs::find_or_build(workspace, &self.choice, Profile::Dev)?;
        let scratch = Scratch::claim(self.dir.as_deref(), "lines")?;
        let lines = LINES.iter().filter(|line| self.only.as_ref().is_none_or(|word| line.name.contains(word)));
        let locations = [Between::ClientAndNodes, Between::Nodes].into_iter();
        let locations = locations.filter(|index| self.between.is_none_or(|between| between == *index));
        let rows = locations.flat_map(|between| lines.clone().map(move |line| (between, line)));
        let mut passages = Vec::new();
        let mut failed = Vec::new();
        for (number, (between, line)) in rows.enumerate() {
            eprintln!("{} {}", line.name, between.words());
            let directory = scratch.path().join(number.to_string());
            match cross(&programs, &directory, between, line, self.at_once) {
                Ok(passage) => passages.push(passage),
                Err(error) => failed.push(format!("{} {}: {error:#}", line.name, between.words())),
            }
        }
        print!("\n{}", table(&passages));
        failed.extend(passages.iter().flat_map(Passage::failures));
        if !failed.is_empty() {
            bail!("{}", failed.join("\n"));
        }
        Ok(())
    }
}

/// Forms a cluster with `line` in it, and puts and gets first a single block, then `at_once` blocks.
fn cross(programs: &Programs, directory: &Path, between: Between, line: &Line, at_once: u16) -> Result<Passage> {
    fs::create_dir_all(directory).context("can't make a folder")?;
    let mut members = Members::form(programs, &directory.join("cluster"), NODES, Lifetime::Ours)?;
    let client = members.dir().join("client");
    let told = user::told_addresses(&client)?;
    let others = free_addresses(NODES)?;
    let _relays = match between {
        Between::ClientAndNodes => {
            let routes: Vec<_> = others.iter().copied().zip(told).collect();
            vec![line.lay(programs, &routes)?]
        }
        Between::Nodes => {
            let lay = |(index, (told, listens)): (usize, (SocketAddr, &SocketAddr))| {
                members.configure(index, &format!("listen = \"{listens}\"\n"))?;
                line.lay(programs, &[(told, *listens)])
            };
            told.into_iter().zip(&others).enumerate().map(lay).collect::<Result<_>>()?
        }
    };
    members.start_all()?;
    let user = User::new(programs, &directory.join("user"), &client, &others)?;
    user.begin()?;
    let mut passage = Passage::new(between, line);
    for (seed, count) in (1..).zip([1, at_once]) {
        let blocks = user.write_blocks(count, seed)?;
        let (put, cids) = user.put(&blocks)?;
        let is_there = put.failure.is_none();
        passage.push(put);
        if is_there {
            passage.push(user.get(&blocks, &cids)?);
        }
    }
    match members.fallen().first() {
        Some(fallen) => bail!("{fallen}"),
        None => Ok(passage),
    }
}

const NODES: usize = 3;
