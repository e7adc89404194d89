//! Starts three nodes as processes, formed by `init`, and nodes that join later.

use std::fs;
use std::ops::{Deref, DerefMut};
use std::process::{Command, Stdio};

use blockraft_driver::high_water::{HighWaterMark, HighWaterMarks};
use blockraft_transport::Peer;
use blockraft_types::{BootNonce, NodeId};
use tempfile::TempDir;
use xtask::live::ports;

use crate::harness::{Fixture, TEST_TIMEOUT, program, run_in, wait_until};
use crate::http_client::HTTP_API;

/// A cluster in a temporary directory; its processes are killed when the value is dropped.
///
/// Nodes with odd ids run their tasks on one thread, and nodes with even ids on two workers.
pub(crate) struct Trio {
    fixture: Fixture,
}

impl Trio {
    /// Forms and starts nodes 1 to 3, and waits until they have a leader.
    pub(crate) fn start() -> Self {
        Self::start_at(&free_addresses(3))
    }

    /// Forms and starts nodes with the given addresses.
    pub(crate) fn start_at(addresses: &[String]) -> Self {
        let trio = Self::start_in(init(addresses));
        trio.wait_for_upgrade();
        trio
    }

    /// As [`start`](Self::start), but no election timeout expires, so the leader stays until the test moves it.
    pub(crate) fn start_with_stable_leader() -> Self {
        let mut trio = Self { fixture: Fixture::new(init(&free_addresses(3))) };
        (1..=3).for_each(|node| trio.spawn_node(node, node, NO_ELECTION, &[]));
        (1..=3).for_each(|node| drop(trio.line_with(node, " serving node=")));
        // Node 1 campaigns only once, so the others must be running by then.
        trio.stop(1);
        trio.spawn_node(1, 1, ONE_ELECTION, &[]);
        trio.wait_for_upgrade();
        trio
    }

    /// A new cluster logs its upgrade soon after the election. From then on, only the test writes.
    fn wait_for_upgrade(&self) {
        self.wait_until("the upgrade", |trio| (1..=3).any(|node| trio.traces(node).contains("all_members_upgraded")));
    }

    /// Waits until there is a leader, and returns its id.
    pub(crate) fn leader(&self) -> u64 {
        self.done(&["status", "--wait", "60"]).iter().find_map(|node| node["leader"].as_u64()).unwrap()
    }

    /// Starts the nodes in `blockraft-data` below `dir`.
    pub(crate) fn start_in(dir: TempDir) -> Self {
        let mut trio = Self { fixture: Fixture::new(dir) };
        (1..=3).for_each(|node| trio.serve(node));
        let ready = trio.run(&["status", "--wait", "60"]);
        assert_eq!(ready.code, 0, "{}", ready.stderr);
        trio
    }

    /// Starts nodes 1 and 2 in `blockraft-data` of a directory, and waits until they have upgraded the cluster.
    pub(crate) fn start_two_in(dir: TempDir) -> Self {
        let mut trio = Self { fixture: Fixture::new(dir) };
        (1..=2).for_each(|node| trio.serve(node));
        (1..=2).for_each(|node| drop(trio.line_with(node, " serving node=")));
        trio.wait_until("the upgrade", |trio| (1..=2).any(|node| trio.traces(node).contains("all_members_upgraded")));
        trio
    }

    /// Starts a node with an existing data directory.
    pub(crate) fn serve(&mut self, node: u64) {
        self.serve_with(node, node, &[]);
    }

    /// Starts the data directory of `node` as process `number`, with further arguments.
    pub(crate) fn serve_with(&mut self, number: u64, node: u64, arguments: &[&str]) {
        self.spawn_node(number, node, RARE_ELECTIONS, arguments);
    }

    fn spawn_node(&mut self, number: u64, node: u64, timeouts: &str, arguments: &[&str]) {
        let data = if number == node { format!("blockraft-data/node-{node}") } else { copy_of(node) };
        // No reserved disk space, for small file systems.
        let settings = [timeouts, "disk_reserve_bytes = 0\n", HTTP_API].concat();
        fs::write(self.dir().join(&data).join("blockraft.toml"), settings).unwrap();
        let mut command = program(self.dir());
        command.args(["serve", "--data", &data]).args(arguments);
        command.env("BLOCKRAFT_THREADS", if node.is_multiple_of(2) { "2" } else { "1" });
        self.spawn(number, command.stdin(Stdio::null()).stdout(Stdio::null()), None);
    }

    /// Stops a node, copies its data directory, and starts the node again.
    pub(crate) fn back_up(&mut self, node: u64) {
        self.stop(node);
        self.copy(&format!("blockraft-data/node-{node}"), &copy_of(node));
        self.serve(node);
        self.done(&["status", "--wait", "60"]);
    }

    /// Kills a node, and replaces its data directory by the copy.
    pub(crate) fn restore(&mut self, node: u64) {
        self.kill(node);
        let data = format!("blockraft-data/node-{node}");
        fs::remove_dir_all(self.dir().join(&data)).unwrap();
        self.copy(&copy_of(node), &data);
    }

    pub(crate) fn copy(&self, from: &str, to: &str) {
        let copied = Command::new("cp").current_dir(self.dir()).args(["-a", from, to]).status().unwrap();
        assert!(copied.success());
    }

    /// Invites a node, and returns the new id and the path of the token.
    pub(crate) fn invite(&self) -> (u64, String) {
        let address = free_addresses(1).remove(0);
        let invite = ["members", "invite", "--address", &address, "--out", "node.token"];
        let [invited] = self.done(&invite).try_into().unwrap();
        (invited["node"].as_u64().unwrap(), "node.token".to_owned())
    }

    /// Waits until `holds`.
    pub(crate) fn wait_until(&self, what: &str, holds: impl Fn(&Self) -> bool) {
        wait_until(what, TEST_TIMEOUT, || holds(self));
    }

    /// The high-water mark of `node` in the data directory of `witness`.
    pub(crate) fn kept_of(&self, witness: u64, node: u64) -> HighWaterMark {
        let read = |node: u64, file: &str| fs::read(self.dir().join(format!("blockraft-data/node-{node}/{file}")));
        let text = String::from_utf8(read(node, "node.toml").unwrap()).unwrap();
        let incarnation = text.lines().find_map(|line| line.strip_prefix("incarnation = ")).unwrap();
        let incarnation = incarnation.trim_matches('"').parse().unwrap();
        let kept = read(witness, "witness").unwrap_or_default();
        let peer = Peer { node: NodeId(node), incarnation, boot: BootNonce(0) };
        HighWaterMarks::decode(&kept).map_or(HighWaterMark::default(), |witness| witness.recall(peer))
    }
}

impl Deref for Trio {
    type Target = Fixture;

    fn deref(&self) -> &Fixture {
        &self.fixture
    }
}

impl DerefMut for Trio {
    fn deref_mut(&mut self) -> &mut Fixture {
        &mut self.fixture
    }
}

/// Bootstraps a cluster in a new temporary directory.
fn init(addresses: &[String]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let mut arguments = vec!["init"];
    arguments.extend(addresses.iter().flat_map(|address| ["--address", address.as_str()]));
    let formed = run_in(dir.path(), &arguments, b"");
    assert_eq!(formed.code, 0, "{}", formed.stderr);
    dir
}

fn copy_of(node: u64) -> String {
    format!("copy-of-node-{node}")
}

/// Loopback addresses that no other test gets, as arguments for the program.
pub(crate) fn free_addresses(count: usize) -> Vec<String> {
    ports::free_addresses(count).unwrap().iter().map(ToString::to_string).collect()
}

/// A busy machine may still cause an election.
const RARE_ELECTIONS: &str = "election_min_ms = 600\nelection_max_ms = 1200\n";

/// After its start, a node waits for a random part of the difference between the two timeouts.
const NO_ELECTION: &str = "election_min_ms = 3600000\nelection_max_ms = 86400000\n";

/// Without a difference, a node campaigns as soon as it has started.
const ONE_ELECTION: &str = "election_min_ms = 3600000\nelection_max_ms = 3600000\n";
