//! Three nodes that fetch, share and announce, the Kubo that is their bootstrap peer, and bad peers beside it.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xtask::live::members::{Members, NODES};
use xtask::live::reply::metric;
use xtask::live::wait;

use crate::clients::rpc::Rpc;
use crate::clients::swarm::bad_peers::BadPeers;
use crate::clients::swarm::peer::{Peer, Role, address_of};
use crate::clients::swarm::plan::{Control, Plan};

#[derive(Debug)]
pub(crate) struct SwarmFixture {
    pub(crate) members: Members,
    pub(crate) bootstrap: Peer,
    /// The RPCs of the nodes, by index.
    pub(crate) nodes: Vec<Rpc>,
    /// The nodes' addresses for peers, each with the peer id.
    pub(crate) addresses: Vec<String>,
    bad_peers: BadPeers,
    dir: PathBuf,
    peers: Cell<usize>,
}

impl SwarmFixture {
    /// Starts the cluster. The nodes may dial the range `allowed`.
    pub(crate) fn open(plan: &Plan<'_>, allowed: &str, further_settings: &str) -> Result<Self> {
        let bootstrap = Peer::start(&plan.dir.join("bootstrap"), Role::Seeker)?;
        let mut bad_peers = BadPeers::start(&plan.dir)?;
        let peers = bad_peers.settings(&bootstrap)?;
        let share = if plan.injects(Control::ShareAll) { "all" } else { "marked" };
        let announces = !plan.injects(Control::Silent);
        let members = Members::open_each(plan.programs, &plan.dir.join("cluster"), NODES, |listen| {
            format!(
                "swarm_fetch = true\nswarm_share = \"{share}\"\nswarm_announce = {announces}\n\
                 swarm_listen = \"{listen}\"\n{peers}\
                 swarm_allow = \"{allowed}\"\n{further_settings}"
            )
        })?;
        let nodes = (0..NODES).map(|index| members.api_address(index).map(Rpc)).collect::<Result<Vec<_>>>()?;
        let addresses: Vec<_> = nodes.iter().copied().map(address_of).collect::<Result<_>>()?;
        addresses.iter().try_for_each(|address| bad_peers.idle_at(address))?;
        Ok(Self { members, bootstrap, nodes, addresses, bad_peers, dir: plan.dir.clone(), peers: Cell::new(0) })
    }

    /// Starts a Kubo with an empty repository. One with a DHT knows the bootstrap peer, and no other.
    pub(crate) fn peer(&self, role: Role) -> Result<Peer> {
        self.peers.set(self.peers.get() + 1);
        let peer = Peer::start(&self.dir.join(format!("kubo-{}", self.peers.get())), role)?;
        if matches!(role, Role::Seeker | Role::Provider) {
            peer.join(&self.bootstrap)?;
        }
        Ok(peer)
    }

    /// Kills all nodes and the bootstrap peer, and starts the nodes in a DHT without records.
    pub(crate) fn restart_in_an_empty_dht(&mut self) -> Result<()> {
        (0..NODES).for_each(|index| self.members.kill(index));
        let old = self.bootstrap.address()?;
        self.bootstrap = Peer::start(&self.dir.join("second-bootstrap"), Role::Seeker)?;
        for index in 0..NODES {
            let path = self.members.data(index).join("blockraft.toml");
            fs::write(&path, fs::read_to_string(&path)?.replace(&old, &self.bootstrap.address()?))?;
        }
        self.members.recover()
    }

    /// The peer id of the node at `index`.
    pub(crate) fn id(&self, index: usize) -> &str {
        self.addresses[index].rsplit('/').next().unwrap_or_default()
    }

    /// Waits until `seeker` finds every node as a provider of `cid`.
    pub(crate) fn until_announced(&self, seeker: &Peer, cid: &str, limit: Duration) -> Result<()> {
        let mut found = BTreeSet::new();
        let all = wait::until(limit, || {
            found = seeker.providers(cid).unwrap_or_default();
            (0..NODES).all(|index| found.contains(self.id(index))).then_some(())
        });
        all.with_context(|| format!("not all nodes have announced {cid}; its providers: {found:?}"))
    }

    /// The sum of a node's metric over its labels.
    pub(crate) fn metric(&self, index: usize, name: &str) -> Result<f64> {
        metric(self.nodes[index].0, name).with_context(|| format!("node {}", index + 1))
    }

    /// Fails if a node has ended by itself, or if the bad peers weren't met.
    pub(crate) fn close(mut self) -> Result<()> {
        let fallen = self.members.fallen();
        ensure!(fallen.is_empty(), "{}", fallen.join("\n"));
        self.bad_peers.close()
    }
}

pub(crate) const LOOPBACK: &str = "127.0.0.0/8";
