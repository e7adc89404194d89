//! `cargo xtask restarts`: restarts three nodes behind nginx one after another, under slow uploads and downloads.

mod traffic;

use std::fs;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use xtask::live::members::{API, GATEWAY, Members, NODES};
use xtask::live::ports::free_address;
use xtask::live::programs::{Choice, Profile, Programs};
use xtask::live::scratch::Scratch;
use xtask::live::signal::Signal;
use xtask::live::{wait, words};
use xtask::workspace::Workspace;

use crate::clients::lineup::or_skip;
use crate::clients::nginx::{self, MANUAL_API, Manual};
use crate::clients::tools;
use crate::restarts::traffic::Traffic;

/// Restart three nodes behind nginx, and check that no request fails
#[derive(Debug, Args)]
pub(crate) struct Restarts {
    /// Negative control: stop one node with SIGKILL, and succeed only if a request fails
    #[arg(long)]
    control: bool,
    #[command(flatten)]
    choice: Choice,
}

impl Restarts {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let Some(program) = or_skip(tools::nginx(), "the rolling restart test")? else { return Ok(()) };
        let programs = Programs::find_or_build(workspace, &self.choice, Profile::Dev)?;
        let (manual, scratch) = (Manual::read(workspace)?, Scratch::claim(None, "restarts")?);
        let directory = scratch.path().join("cluster");
        let mut members = Members::open(&programs, &directory, &manual.settings)?;
        let token = members.blockraft(["token", "add", "nginx", "--scope", "admin"])?;

        let (mut upstreams, mut locations) = (String::new(), Vec::new());
        for server in [API, GATEWAY] {
            let nodes = (0..NODES).map(|place| members.http(server, place)).collect::<Result<Vec<_>>>()?;
            upstreams += &upstream(&manual.upstream, server, &nodes)?;
            locations.push(manual.location.replace(MANUAL_API, &format!("http://{server}")));
        }
        let (api, gateway) = (free_address()?, free_address()?);
        let _nginx = nginx::start(&program, &directory, &upstreams, &[api, gateway], &locations)?;

        let traffic = Traffic::prepare(api, gateway, token.trim())?;
        let (signal, count) = if self.control { (Signal::Kill, 1) } else { (Signal::Terminate, NODES) };
        let (restarted, outcomes) =
            traffic.during(|| (0..count).try_for_each(|place| restart(&mut members, place, signal)));
        let transfers = outcomes.len();
        let failures: Vec<String> =
            outcomes.into_iter().filter_map(Result::err).map(|error| format!("{error:#}")).collect();
        println!("{} of {transfers} transfers failed", failures.len());
        restarted?;
        if self.control {
            ensure!(!failures.is_empty(), "no transfer failed although a node was killed");
            println!("the control failed, as it must");
        } else if !failures.is_empty() {
            let log = fs::read_to_string(directory.join(nginx::LOG)).unwrap_or_default();
            let kept = scratch.keep()?;
            bail!("{}\nthe log of nginx:\n{log}the nodes' logs are kept in {}", failures.join("\n"), kept.display());
        }
        Ok(())
    }
}

/// The manual's `upstream` block with another name and other addresses.
fn upstream(example: &str, name: &str, nodes: &[SocketAddr]) -> Result<String> {
    let mut block = example.replace("upstream blockraft ", &format!("upstream {name} "));
    for (place, address) in nodes.iter().enumerate() {
        let host = format!("db-{}.example:5001", place + 1);
        ensure!(block.contains(&host), "the manual's upstream block no longer lists {host}");
        block = block.replace(&host, &address.to_string());
    }
    Ok(block)
}

/// Follows the manual's steps for one node of a rolling restart.
fn restart(members: &mut Members, place: usize, signal: Signal) -> Result<()> {
    let (node, seconds) = ((place + 1).to_string(), TIMEOUT.as_secs().to_string());
    members.blockraft(["members", "can-stop", &node, "--wait", &seconds])?;
    let begun = Instant::now();
    members.node(place).context("the node doesn't run")?.signal(signal)?;
    let (status, last_line) = members.end(place, TIMEOUT)?;
    println!("node {node} stopped after {} ({status})", words::time(begun.elapsed()));
    ensure!(status.success() || matches!(signal, Signal::Kill), "node {node} failed: {last_line}");
    members.start(place)?;
    wait::for_listener(TIMEOUT, members.api_address(place)?)?;
    members.blockraft(["status", "--wait", &seconds]).map(drop)
}

const TIMEOUT: Duration = Duration::from_secs(60);
