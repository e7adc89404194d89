//! A cluster of processes in a single directory: formed, started, watched.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::live::daemon::Daemon;
use crate::live::event::{Event, NodeReport};
use crate::live::load::Loader;
use crate::live::network::Network;
use crate::live::ports::{free_address, free_addresses};
use crate::live::programs::Programs;
use crate::live::signal::Signal;
use crate::live::wait;
use crate::process;

/// The nodes of a cluster, by index: node 1 is first.
#[derive(Debug)]
pub struct Members {
    programs: Programs,
    old: Option<Old>,
    server: Option<PathBuf>,
    dir: PathBuf,
    lifetime: Lifetime,
    network: Network,
    preload: Option<PathBuf>,
    threads: Vec<u16>,
    settings: Option<String>,
    nodes: Vec<Option<Daemon>>,
    addresses: BTreeMap<usize, SocketAddr>,
    /// The addresses of HTTP servers, by setting and index.
    listeners: BTreeMap<(&'static str, usize), SocketAddr>,
    /// The length of each log at the last start of its node.
    log_starts: BTreeMap<usize, usize>,
    /// Indices without a member, mostly of removed nodes.
    gone: BTreeSet<usize>,
}

/// The indices of the nodes while the leader is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeRoles {
    pub leader: usize,
    /// The node of the client.
    pub own: usize,
    /// The third node.
    pub other: usize,
}

/// Whether a node outlives this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    /// The node ends with this process.
    Ours,
    /// The node continues.
    ItsOwn,
}

/// The older release of a cluster, with the indices that still run it.
#[derive(Debug)]
struct Old {
    programs: Programs,
    indices: BTreeSet<usize>,
    load: Load,
}

/// The release of the load generator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    Old,
    New,
}

impl Members {
    /// Forms a cluster of `count` nodes in `dir`, which must not exist yet. The nodes don't run yet.
    pub fn form(programs: &Programs, dir: &Path, count: usize, lifetime: Lifetime) -> Result<Self> {
        Self::form_on(Network::Loopback, programs, dir, count, lifetime)
    }

    /// As [`form`](Self::form), on any network.
    pub fn form_on(
        network: Network,
        programs: &Programs,
        dir: &Path,
        count: usize,
        lifetime: Lifetime,
    ) -> Result<Self> {
        let mut init = Command::new(&programs.blockraft);
        init.arg("init").arg("--dir").arg(dir).args(["--nodes", &count.to_string()]);
        let addresses = network.spread(free_addresses(count)?);
        for address in &addresses {
            init.args(["--address", &address.to_string()]);
        }
        process::capture(&mut init).context("can't form a cluster")?;
        fs::create_dir_all(dir.join("logs")).context("can't make the folder for logs")?;
        let nodes = (0..count).map(|_| None).collect();
        Ok(Self {
            programs: programs.clone(),
            old: None,
            server: None,
            dir: dir.to_owned(),
            lifetime,
            network,
            preload: None,
            threads: Vec::new(),
            settings: None,
            nodes,
            addresses: addresses.into_iter().enumerate().collect(),
            listeners: BTreeMap::new(),
            log_starts: BTreeMap::new(),
            gone: BTreeSet::new(),
        })
    }

    /// Forms [`NODES`] nodes with HTTP servers in `dir`, which must not exist yet, and waits until all respond.
    pub fn open(programs: &Programs, dir: &Path, further_settings: &str) -> Result<Self> {
        Self::open_each(programs, dir, NODES, |_| further_settings.to_owned())
    }

    /// As [`open`](Self::open), for `count` nodes. `further_settings` gets another free address for each node.
    pub fn open_each(
        programs: &Programs,
        dir: &Path,
        count: usize,
        further_settings: impl Fn(SocketAddr) -> String,
    ) -> Result<Self> {
        let mut members = Self::form(programs, dir, count, Lifetime::Ours)?;
        for index in 0..count {
            members.configure_http(index, &[API, GATEWAY], &further_settings(free_address()?))?;
        }
        members.gather(START_TIME_MAX).map(|()| members)
    }

    /// From now on, the nodes at `indices` run another release; `load` chooses the release of the load generator.
    pub fn run_old(&mut self, programs: Programs, indices: BTreeSet<usize>, load: Load) -> Result<()> {
        if fs::read(&programs.blockraft)? == fs::read(&self.programs.blockraft)? {
            bail!("the program of the older release is the new one");
        }
        self.old = Some(Old { programs, indices, load });
        Ok(())
    }

    /// Makes `newer` the release of the load generator and of upgrades. All nodes keep the release that formed the cluster.
    pub fn plan_upgrade(&mut self, newer: Programs) -> Result<()> {
        let older = std::mem::replace(&mut self.programs, newer);
        self.run_old(older, (0..self.count()).collect(), Load::New)
    }

    /// The indices of nodes that run the older release.
    pub fn old(&self) -> impl Iterator<Item = usize> {
        self.old.iter().flat_map(|old| old.indices.difference(&self.gone).copied())
    }

    /// Stops a node and starts it with the newer release, as in an upgrade of the cluster.
    pub fn upgrade(&mut self, index: usize) -> Result<()> {
        if let Some(old) = &mut self.old {
            old.indices.remove(&index);
        }
        self.stop(index)?;
        self.start(index)
    }

    /// Gives every node `text` as its settings, from its next start on, and also nodes that join later.
    pub fn settings(&mut self, text: &str) -> Result<()> {
        self.settings = Some(text.to_owned());
        (0..self.count()).try_for_each(|index| self.settle(index))
    }

    fn settle(&self, index: usize) -> Result<()> {
        self.settings.iter().try_for_each(|text| self.configure(index, text))
    }

    /// Replaces the settings of one node.
    pub fn configure(&self, index: usize, text: &str) -> Result<()> {
        fs::write(self.data(index).join("blockraft.toml"), text).context("can't write settings")
    }

    /// As [`configure`](Self::configure), with a free address for each of the `servers`: [`API`] or [`GATEWAY`].
    pub fn configure_http(&mut self, index: usize, servers: &[&'static str], text: &str) -> Result<()> {
        let mut address = self.address(index).context("no such node")?;
        let mut lines = String::new();
        for server in servers {
            address.set_port(free_address()?.port());
            self.listeners.insert((server, index), address);
            lines += &format!("{server} = \"{address}\"\n");
        }
        self.configure(index, &(lines + text))
    }

    /// The address of a server from [`configure_http`](Self::configure_http).
    pub fn http(&self, server: &'static str, index: usize) -> Result<SocketAddr> {
        self.listeners.get(&(server, index)).copied().with_context(|| format!("node {} has no {server}", index + 1))
    }

    pub fn api_address(&self, index: usize) -> Result<SocketAddr> {
        self.http(API, index)
    }

    pub fn api(&self, index: usize) -> Result<String> {
        Ok(format!("http://{}", self.api_address(index)?))
    }

    pub fn gateway_address(&self, index: usize) -> Result<SocketAddr> {
        self.http(GATEWAY, index)
    }

    pub fn gateway(&self, index: usize) -> Result<String> {
        Ok(format!("http://{}", self.gateway_address(index)?))
    }

    /// Runs `blockraft` as a user of the cluster does, and returns the output.
    pub fn blockraft<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Result<String> {
        let mut command = Command::new(&self.programs.blockraft);
        command.env("BLOCKRAFT_CLIENT", self.dir.join("client"));
        process::capture(command.args(arguments))
    }

    /// Adds a node as a learner, and creates its data directory. The node doesn't run yet.
    pub fn join(&mut self) -> Result<usize> {
        let free = free_address()?;
        let address = free.to_string();
        let token = self.dir.join("node.token").to_string_lossy().into_owned();
        let ca = self.dir.to_string_lossy().into_owned();
        let invited =
            self.blockraft(["members", "invite", "--json", "--address", &address, "--ca", &ca, "--out", &token])?;
        let invited: serde_json::Value = serde_json::from_str(&invited).context("`members invite` prints no JSON")?;
        let index = invited["node"].as_u64().and_then(|id| usize::try_from(id).ok()?.checked_sub(1));
        let index = index.context("`members invite` names no node")?;
        self.addresses.insert(index, free);
        // The indices of skipped ids have no node.
        self.gone.extend(self.nodes.len()..index);
        self.nodes.resize_with(self.nodes.len().max(index + 1), || None);
        let data = self.data(index).to_string_lossy().into_owned();
        self.blockraft(["join", "--token", &token, "--data", &data])?;
        self.settle(index)?;
        Ok(index)
    }

    /// Makes a learner a voter, after waiting until the learner has caught up.
    pub fn promote(&self, index: usize, limit: Duration) -> Result<()> {
        let node = (index + 1).to_string();
        let limit = limit.as_secs().to_string();
        self.blockraft(["members", "promote", &node, "--timeout", &limit]).map(drop)
    }

    /// Records that the node at `index` was removed, and kills the process. The node never becomes a member again.
    pub fn let_go(&mut self, index: usize) {
        self.kill(index);
        self.gone.insert(index);
    }

    /// The indices of members.
    pub fn present(&self) -> Vec<usize> {
        (0..self.count()).filter(|index| !self.gone.contains(index)).collect()
    }

    /// Waits until a node has ended by itself, and returns the exit status and the last message. From then on the node
    /// counts as stopped.
    pub fn end(&mut self, index: usize, limit: Duration) -> Result<(ExitStatus, String)> {
        let status = wait::until(limit, || self.nodes.get_mut(index)?.as_mut()?.ended());
        let status = status.with_context(|| format!("node {} goes on after {} s", index + 1, limit.as_secs()))?;
        self.kill(index);
        Ok((status, self.last_words(index)))
    }

    fn last_words(&self, index: usize) -> String {
        let text = fs::read_to_string(self.log(index)).unwrap_or_default();
        let tells = |line: &&str| !line.trim().is_empty() && !line.starts_with("hint: ");
        text.lines().rev().find(tells).unwrap_or("it said nothing").to_owned()
    }

    /// Runs `program` in place of `blockraft serve`, from each node's next start on.
    pub fn serve_with(&mut self, program: PathBuf) {
        self.server = Some(program);
    }

    /// Loads `library` into each node from its next start on.
    pub fn preload(&mut self, library: PathBuf) {
        self.preload = Some(library);
    }

    /// Gives the nodes these numbers of threads in turn, from their next start on.
    pub fn threads(&mut self, threads: &[u16]) {
        self.threads = threads.to_vec();
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub fn count(&self) -> usize {
        self.nodes.len()
    }

    pub fn loader(&self) -> Loader {
        let old = self.old.as_ref().filter(|old| old.load == Load::Old);
        let programs = old.map_or(&self.programs, |old| &old.programs);
        Loader { program: programs.load.clone(), cluster: self.dir.clone() }
    }

    /// The address of a node, as members and clients know it.
    pub fn address(&self, index: usize) -> Option<SocketAddr> {
        self.addresses.get(&index).copied()
    }

    /// The data directory of a node.
    pub fn data(&self, index: usize) -> PathBuf {
        self.dir.join(format!("node-{}", index + 1))
    }

    /// The log file with a node's output.
    pub fn log(&self, index: usize) -> PathBuf {
        self.dir.join("logs").join(format!("node-{}.log", index + 1))
    }

    /// What a node has logged since its last start.
    pub fn output(&self, index: usize) -> String {
        let log = fs::read(self.log(index)).unwrap_or_default();
        let start = self.log_starts.get(&index);
        String::from_utf8_lossy(start.and_then(|start| log.get(*start..)).unwrap_or_default()).into_owned()
    }

    /// Starts a node unless it runs.
    pub fn start(&mut self, index: usize) -> Result<()> {
        self.start_from(index, self.data(index))
    }

    /// As [`start`](Self::start), from any data directory.
    pub fn start_from(&mut self, index: usize, data: PathBuf) -> Result<()> {
        let old = self.old.as_ref().filter(|old| old.indices.contains(&index));
        let programs = old.map_or(&self.programs, |old| &old.programs);
        let program = self.server.as_ref().unwrap_or(&programs.blockraft);
        if self.nodes.get(index).context("no such node")?.is_some() {
            return Ok(());
        }
        let mut command = match self.lifetime {
            Lifetime::Ours => self.network.command(index, program),
            Lifetime::ItsOwn => Command::new(program),
        };
        command.args(["serve", "--data"]).arg(data).stdin(Stdio::null());
        command.envs(self.preload.iter().map(|library| ("LD_PRELOAD", library)));
        command.envs(self.threads.iter().cycle().nth(index).map(|count| ("BLOCKRAFT_THREADS", count.to_string())));
        let log = fs::File::options().create(true).append(true).open(self.log(index)).context("can't open a log")?;
        self.log_starts.insert(index, log.metadata()?.len() as usize);
        self.nodes[index] = Some(Daemon::spawn(command.stdout(log.try_clone()?).stderr(log))?);
        Ok(())
    }

    /// Starts every member that doesn't run.
    pub fn start_all(&mut self) -> Result<()> {
        self.present().into_iter().try_for_each(|index| self.start(index))
    }

    /// Starts every member that doesn't run, and waits until all are up to date and listen for HTTP.
    pub fn gather(&mut self, limit: Duration) -> Result<()> {
        self.start_all()?;
        self.level(limit)?;
        self.listeners.values().try_for_each(|address| wait::for_listener(limit, *address))
    }

    /// Starts every stopped node, and waits until all have the same data and respond over HTTP.
    pub fn recover(&mut self) -> Result<()> {
        self.gather(START_TIME_MAX)
    }

    /// Starts every member that doesn't run, and returns the index of the elected leader.
    pub fn elect(&mut self, limit: Duration) -> Result<usize> {
        self.start_all()?;
        self.leader(limit)
    }

    /// Stops a node with SIGTERM, or with SIGKILL after a timeout.
    pub fn stop(&mut self, index: usize) -> Result<()> {
        if let Some(mut node) = self.nodes.get_mut(index).and_then(Option::take) {
            node.signal(Signal::Terminate)?;
            node.end(STOP_TIME_MAX);
        }
        Ok(())
    }

    /// The process of a node, unless killed or not started.
    pub fn node(&mut self, index: usize) -> Option<&mut Daemon> {
        self.nodes.get_mut(index)?.as_mut()
    }

    /// Kills a node with SIGKILL.
    pub fn kill(&mut self, index: usize) {
        if let Some(slot) = self.nodes.get_mut(index) {
            *slot = None;
        }
    }

    /// Process ids, by index.
    pub fn ids(&self) -> Vec<Option<u32>> {
        self.nodes.iter().map(|node| node.as_ref().map(Daemon::id)).collect()
    }

    /// A sentence for every node that ended unexpectedly. Such nodes count as stopped from now on.
    pub fn fallen(&mut self) -> Vec<String> {
        let mut fallen = Vec::new();
        for index in 0..self.count() {
            let Some(slot) = self.nodes.get_mut(index) else { continue };
            if let Some(status) = slot.as_mut().and_then(Daemon::ended) {
                *slot = None;
                fallen.push(format!("node {} ended by itself ({status}): {}", index + 1, self.last_words(index)));
            }
        }
        fallen
    }

    /// The reports of the nodes on themselves.
    pub fn status(&self) -> Result<Vec<NodeReport>> {
        let events = self.loader().run("status", [] as [&str; 0], STATUS_TIME_MAX)?;
        Ok(events
            .into_iter()
            .filter_map(|event| if let Event::Node(report) = event { Some(report) } else { None })
            .collect())
    }

    /// Waits until a majority agrees on a leader, and returns the leader's index.
    pub fn leader(&mut self, limit: Duration) -> Result<usize> {
        let count = self.present().len();
        self.until(limit, "no leader", |reports| elected(reports, count))
    }

    /// Waits for a leader, and chooses another node for the client.
    pub fn cast(&mut self) -> Result<NodeRoles> {
        Ok(NodeRoles::around(self.leader(START_TIME_MAX)?))
    }

    /// The cast for a client at `own`. If the client's node leads, the node is paused until another node does.
    pub fn cast_with_follower(&mut self, own: usize) -> Result<NodeRoles> {
        let mut leader = self.leader(START_TIME_MAX)?;
        if leader == own {
            self.node(own).context("no such node")?.signal(Signal::Stop)?;
            let next = self.leader(START_TIME_MAX);
            self.node(own).context("no such node")?.signal(Signal::Continue)?;
            leader = next?;
        }
        let other = (0..NODES).find(|index| ![leader, own].contains(index)).context("no third node")?;
        Ok(NodeRoles { leader, own, other })
    }

    /// Waits until every node responds and all have applied the same number of entries.
    pub fn level(&mut self, limit: Duration) -> Result<Vec<NodeReport>> {
        self.until(limit, "the nodes are not level", |reports| is_level(reports).then(|| reports.to_vec()))
    }

    fn until<T>(&mut self, limit: Duration, failure: &str, find: impl Fn(&[NodeReport]) -> Option<T>) -> Result<T> {
        let mut last = Vec::new();
        let found = wait::until(limit, || {
            last = self.status().unwrap_or_default();
            find(&last)
        });
        found.with_context(|| {
            let fallen: String = self.fallen().into_iter().map(|line| line + "; ").collect();
            format!("{failure} after {} s; {fallen}{last:?}", limit.as_secs())
        })
    }

    /// Leaves all nodes running, and returns their process ids.
    pub fn release(mut self) -> Vec<u32> {
        self.nodes.drain(..).flatten().map(Daemon::release).collect()
    }
}

impl NodeRoles {
    const fn around(leader: usize) -> Self {
        Self { leader, own: (leader + 1) % NODES, other: (leader + 2) % NODES }
    }
}

/// The index of the leader in the latest term, if a majority follows.
fn elected(reports: &[NodeReport], count: usize) -> Option<usize> {
    let leader =
        reports.iter().filter(|report| report.role.as_deref() == Some("leader")).max_by_key(|report| report.term)?;
    let followers = reports.iter().filter(|report| report.leader == Some(leader.node) && report.term == leader.term);
    (count < 2 * followers.count()).then_some(leader.node as usize - 1)
}

fn is_level(reports: &[NodeReport]) -> bool {
    let most = reports.iter().map(|report| report.applied).max().unwrap_or(0);
    let has_leader = elected(reports, reports.len()).is_some();
    has_leader && reports.iter().all(|report| report.role.is_some() && report.applied == most)
}

pub const API: &str = "http_api";
pub const GATEWAY: &str = "http_gateway";

/// The size of the usual cluster.
pub const NODES: usize = 3;

const START_TIME_MAX: Duration = Duration::from_secs(60);
const STOP_TIME_MAX: Duration = Duration::from_secs(60);
const STATUS_TIME_MAX: Duration = Duration::from_secs(20);

#[cfg(test)]
mod tests {
    use super::{NODES, NodeReport, NodeRoles, elected, is_level};

    fn report(node: u64, role: &str, term: u64, leader: Option<u64>) -> NodeReport {
        NodeReport { node, role: Some(role.to_owned()), term, leader, applied: 7, blocks: 0 }
    }

    #[test]
    fn a_leader_needs_a_majority_that_knows_it() {
        let mut reports =
            vec![report(1, "leader", 2, Some(1)), report(2, "leader", 3, Some(2)), report(3, "follower", 3, Some(2))];
        assert_eq!(elected(&reports, 3), Some(1));
        reports[2] = report(3, "candidate", 4, None);
        assert_eq!(elected(&reports, 3), None);
    }

    #[test]
    fn nodes_are_level_when_all_have_applied_the_same() {
        let mut reports =
            vec![report(1, "leader", 2, Some(1)), report(2, "follower", 2, Some(1)), report(3, "follower", 2, Some(1))];
        assert!(is_level(&reports));
        reports[2].applied = 6;
        assert!(!is_level(&reports));
        reports[2] = NodeReport { node: 3, ..NodeReport::default() };
        assert!(!is_level(&reports));
        assert!(!is_level(&[]));
    }

    #[test]
    fn the_client_never_uses_the_node_that_is_killed() {
        for leader in 0..NODES {
            let NodeRoles { own, other, .. } = NodeRoles::around(leader);
            let mut indices = [leader, own, other];
            indices.sort_unstable();
            assert_eq!(indices, [0, 1, 2]);
        }
    }
}
