//! The status that a swarm reports.

/// The identity and the counters of a swarm. Counters begin at the node's start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SwarmStatus {
    /// The peer id.
    pub id: String,
    /// The public key, in the protobuf form of libp2p.
    pub public_key: Vec<u8>,
    /// The addresses at which peers can reach this node, without the peer id.
    pub addresses: Vec<String>,
    /// The protocols that peers can speak with the node.
    pub protocols: Vec<String>,
    /// Connected peers.
    pub peers: u64,
    /// Peers in the routing table of the DHT.
    pub dht_peers: u64,
    /// Blocks sent to peers.
    pub served_blocks: u64,
    /// The total size of the blocks sent to peers, in bytes.
    pub served_bytes: u64,
    /// Received blocks that were wrong, or not asked for.
    pub dropped_blocks: u64,
    /// Messages that were too long or malformed.
    pub bad_messages: u64,
    /// The number of keys (block multihashes) that were announced in the DHT.
    pub announced: u64,
    /// The number of known keys (block multihashes) that are waiting to be announced in the DHT.
    pub announce_backlog: u64,
    /// The number of blocks that the current announcement cycle skips, because it has reached its limit. Their
    /// descendants aren't counted.
    pub announce_left_out: u64,
    /// IPNS records stored in the DHT.
    pub published: u64,
    /// Problems that need an operator's attention, as sentences.
    pub problems: Vec<String>,
}

/// A connected peer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SwarmPeer {
    /// The peer id.
    pub id: String,
    /// The remote address, without the peer id.
    pub address: String,
    /// Whether the peer opened the connection.
    pub is_inbound: bool,
}

/// An IPNS key that this node holds, or should hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SwarmKey {
    /// The name of the key at this node; `None` if the node lacks the key.
    pub name: Option<String>,
    /// The IPNS name, in base 36.
    pub id: String,
    /// The IPNS name as a peer id, in base 58.
    pub peer_id: String,
    /// The reference that is published under the key.
    pub reference: Option<String>,
}

/// The fetches of a node. Counters begin at the node's start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FetchCounts {
    /// Pins that the node fetches now.
    pub running: u64,
    /// Running fetches that have waited several seconds for a block.
    pub stuck: u64,
    /// Fetches that completed their pin.
    pub completed: u64,
    /// Fetches that failed.
    pub failed: u64,
    /// Blocks fetched and stored.
    pub blocks: u64,
    /// The total size of the fetched blocks, in bytes.
    pub bytes: u64,
}
