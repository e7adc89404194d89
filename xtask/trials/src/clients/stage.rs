//! A cluster with HTTP servers.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use xtask::live::members::{API, GATEWAY, Lifetime, Members};
use xtask::live::ports::free_address;
use xtask::live::programs::Programs;
use xtask::live::signal::Signal;

/// The nodes.
#[derive(Debug)]
pub(crate) struct Stage {
    pub(crate) members: Members,
}

/// The places of the nodes while the leader is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cast {
    pub(crate) leader: usize,
    /// The node of the client.
    pub(crate) own: usize,
    /// The third node.
    pub(crate) other: usize,
}

impl Stage {
    /// Forms a cluster in `folder`, which must not exist yet, and waits until all nodes answer.
    pub(crate) fn open(programs: &Programs, folder: &Path, further_settings: &str) -> Result<Self> {
        Self::open_each(programs, folder, NODES, |_| further_settings.to_owned())
    }

    /// As [`open`](Self::open), for `count` nodes. `further_settings` gets another free address for each node.
    pub(crate) fn open_each(
        programs: &Programs,
        folder: &Path,
        count: usize,
        further_settings: impl Fn(SocketAddr) -> String,
    ) -> Result<Self> {
        let mut members = Members::form(programs, folder, count, Lifetime::Ours)?;
        for place in 0..count {
            members.configure_http(place, &[API, GATEWAY], &further_settings(free_address()?))?;
        }
        members.gather(PATIENCE).map(|()| Self { members })
    }

    /// Starts every stopped node, and waits until all have the same data and answer over HTTP.
    pub(crate) fn gather(&mut self) -> Result<()> {
        self.members.gather(PATIENCE)
    }

    /// Waits for a leader, and chooses another node for the client.
    pub(crate) fn cast(&mut self) -> Result<Cast> {
        Ok(Cast::around(self.members.leader(PATIENCE)?))
    }

    /// The cast for a client at `own`. If the client's node leads, the node is paused until another node does.
    pub(crate) fn cast_with_follower(&mut self, own: usize) -> Result<Cast> {
        let mut leader = self.members.leader(PATIENCE)?;
        if leader == own {
            self.members.node(own).context("no such node")?.signal(Signal::Stop)?;
            let next = self.members.leader(PATIENCE);
            self.members.node(own).context("no such node")?.signal(Signal::Continue)?;
            leader = next?;
        }
        let other = (0..NODES).find(|place| ![leader, own].contains(place)).context("no third node")?;
        Ok(Cast { leader, own, other })
    }

    pub(crate) fn api_address(&self, place: usize) -> Result<SocketAddr> {
        self.members.http(API, place)
    }

    pub(crate) fn api(&self, place: usize) -> Result<String> {
        Ok(format!("http://{}", self.api_address(place)?))
    }

    pub(crate) fn gateway_address(&self, place: usize) -> Result<SocketAddr> {
        self.members.http(GATEWAY, place)
    }

    pub(crate) fn gateway(&self, place: usize) -> Result<String> {
        Ok(format!("http://{}", self.gateway_address(place)?))
    }
}

impl Cast {
    const fn around(leader: usize) -> Self {
        Self { leader, own: (leader + 1) % NODES, other: (leader + 2) % NODES }
    }
}

pub(crate) const NODES: usize = 3;
const PATIENCE: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::{Cast, NODES};

    #[test]
    fn the_client_never_uses_the_node_that_is_killed() {
        for leader in 0..NODES {
            let Cast { own, other, .. } = Cast::around(leader);
            let mut places = [leader, own, other];
            places.sort_unstable();
            assert_eq!(places, [0, 1, 2]);
        }
    }
}
