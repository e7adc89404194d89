//! Whether and how this node can fetch the missing blocks of a pin.

use blockraft_node::Node;

use crate::own_addresses::with_peer_id;

/// This node's ability to fetch, which is the same for all pins in a response.
#[derive(Debug)]
pub(crate) struct FetchCapability {
    pub(crate) fetches: bool,
    /// The addresses that a client with the blocks should dial. Kubo dials every listed address, so the list is empty
    /// unless this node fetches.
    pub(crate) delegates: Vec<String>,
}

impl FetchCapability {
    pub(crate) fn of(node: &Node) -> Self {
        let swarm = node.swarm().filter(|_| node.fetches());
        let mut delegates = swarm.as_ref().map(|swarm| with_peer_id(&swarm.status())).unwrap_or_default();
        delegates.truncate(DELEGATES_MAX);
        Self { fetches: swarm.is_some(), delegates }
    }

    /// What a client can do about missing blocks that nobody fetches.
    pub(crate) const fn advice(&self) -> &'static str {
        if self.fetches {
            "no node is fetching them: send the pin request again"
        } else {
            "this cluster doesn't fetch blocks from the network: upload them, for example with `ipfs dag export CID | blockraft import`, and ask again; or set swarm_fetch, see docs/use/swarm.md"
        }
    }
}

/// The maximum number of `delegates` addresses that the specification allows.
const DELEGATES_MAX: usize = 20;
