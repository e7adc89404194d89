//! `cargo xtask restarts`: restarts three nodes behind nginx and HAProxy in turn, under slow uploads and downloads.

mod recipe;
mod traffic;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use xtask::live::members::{API, GATEWAY, Lifetime, Members, NODES};
use xtask::live::ports::free_address;
use xtask::live::programs::{Choice, Profile, Programs};
use xtask::live::scratch::Scratch;
use xtask::live::signal::Signal;
use xtask::live::{number_format, wait};
use xtask::workspace::Workspace;

use crate::clients::lineup::or_skip;
use crate::clients::tools;
use crate::restarts::recipe::{Proxy, Recipe};
use crate::restarts::traffic::Traffic;

/// Restart three nodes behind nginx and HAProxy, and check that no request fails
#[derive(Debug, Args)]
pub(crate) struct Restarts {
    /// Negative control: stop one node with SIGKILL, and succeed only if a request fails behind each proxy
    #[arg(long)]
    control: bool,
    #[command(flatten)]
    choice: Choice,
}

impl Restarts {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let mut proxies = Vec::new();
        for (proxy, installed) in [(Proxy::Nginx, tools::nginx()), (Proxy::Haproxy, tools::haproxy())] {
            let program = or_skip(installed, &format!("the rolling restart behind {}", proxy.name()))?;
            proxies.extend(program.map(|program| (proxy, program)));
        }
        if proxies.is_empty() {
            return Ok(());
        }
        let programs = Programs::find_or_build(workspace, &self.choice, Profile::Dev)?;
        let scratch = Scratch::claim(None, "restarts")?;
        let directory = scratch.path().join("cluster");
        let mut members = Members::form(&programs, &directory, NODES, Lifetime::Ours)?;
        let recipe = Recipe::prepare(workspace, &directory)?;
        for index in 0..NODES {
            // Only reserves the ports.
            members.configure_http(index, &[API, GATEWAY], "")?;
            members
                .configure(index, &recipe.settings(members.api_address(index)?, members.gateway_address(index)?)?)?;
        }
        members.gather(TIMEOUT)?;
        let token = members.blockraft(["token", "add", "proxy", "--scope", "admin"])?;

        // API and gateway each get a process, so that the manual's names can stay.
        let mut daemons = Vec::new();
        let mut clients = Vec::new();
        for (proxy, program) in proxies {
            let addresses = [free_address()?, free_address()?];
            for (server, address) in [API, GATEWAY].into_iter().zip(addresses) {
                let nodes = (0..NODES).map(|index| members.http(server, index)).collect::<Result<Vec<_>>>()?;
                let own = directory.join(format!("{}-{server}", proxy.name()));
                daemons.push(recipe.start(proxy, &program, &own, address, &nodes)?);
            }
            clients.push(Traffic::prepare(proxy.name(), addresses, token.trim()).context(proxy.name())?);
        }

        let (signal, count) = if self.control { (Signal::Kill, 1) } else { (Signal::Terminate, NODES) };
        let (restarted, outcomes) =
            Traffic::during(&clients, || (0..count).try_for_each(|index| restart(&mut members, index, signal)));
        drop(daemons);
        let mut problems = Vec::from_iter(restarted.err().map(|error| format!("{error:#}")));
        for (proxy, outcomes) in clients.iter().map(|traffic| traffic.proxy).zip(outcomes) {
            let errors = outcomes.iter().filter_map(|outcome| outcome.as_ref().err());
            let failures: Vec<String> = errors.map(|error| format!("{proxy}: {error:#}")).collect();
            println!("{proxy}: {} of {} transfers failed", failures.len(), outcomes.len());
            if !self.control {
                problems.extend(failures);
            } else if failures.is_empty() {
                problems.push(format!("{proxy}: no transfer failed although a node was killed"));
            }
        }
        if !problems.is_empty() {
            bail!("{}\nthe logs of nodes and proxies are kept in {}", problems.join("\n"), scratch.keep()?.display());
        }
        if self.control {
            println!("the control failed, as it must");
        }
        Ok(())
    }
}

/// Follows the manual's steps for one node of a rolling restart.
fn restart(members: &mut Members, index: usize, signal: Signal) -> Result<()> {
    let node = (index + 1).to_string();
    let seconds = TIMEOUT.as_secs().to_string();
    members.blockraft(["members", "can-stop", &node, "--wait", &seconds])?;
    let begun = Instant::now();
    members.node(index).context("the node doesn't run")?.signal(signal)?;
    let (status, last_line) = members.end(index, TIMEOUT)?;
    println!("node {node} stopped after {} ({status})", number_format::time(begun.elapsed()));
    ensure!(status.success() || matches!(signal, Signal::Kill), "node {node} failed: {last_line}");
    members.start(index)?;
    wait::for_listener(TIMEOUT, members.api_address(index)?)?;
    members.blockraft(["status", "--wait", &seconds]).map(drop)
}

const TIMEOUT: Duration = Duration::from_secs(60);
