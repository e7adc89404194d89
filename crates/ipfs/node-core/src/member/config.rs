//! The configuration of a node: identity, initial members and limits.

use core::time::Duration;

use blockraft_blocks::BlockLimits;
use blockraft_driver::DriverConfig;
use blockraft_driver::high_water::HighWaterMarks;
use blockraft_types::{BootNonce, ClusterId, GroupId, Incarnation, Membership, NodeId};

/// The identity of a node in one run of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    /// The cluster of the node.
    pub cluster: ClusterId,
    /// The id of the node.
    pub node: NodeId,
    /// The incarnation of the data directory.
    pub incarnation: Incarnation,
    /// The nonce of this start of the process: drawn at random, never reused.
    pub boot: BootNonce,
}

/// The settings of a node.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The identity of the node.
    pub identity: Identity,
    /// The id of the Raft group. It must be the same on every member.
    pub group: GroupId,
    /// The initial members of the group. They are the same on every node, and never change.
    pub genesis: Membership,
    /// Whether the node is an initial member.
    pub origin: Origin,
    /// The seed for the election timeouts. Use a different seed for every node and every start.
    pub seed: u64,
    /// The settings of Raft and of the driver's event loop.
    pub driver: DriverConfig,
    /// The limits of payload replication; `None` selects defaults that match the driver's tick interval.
    pub exchange: Option<crate::payloads::PayloadExchangeConfig>,
    /// The limits for requests.
    pub limits: NodeLimits,
    /// How far each other member is known to have got, as saved by the previous run: the last value of `Node::witness`
    /// in `blockraft-node`. Used to detect a member whose disks were rolled back.
    pub witness: HighWaterMarks,
}

/// How a node became a member of its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Origin {
    /// The node is one of the members that bootstrapped the group.
    InitialMember,
    /// The node joins, or joined, an existing group: it becomes a member through an entry in the group's log.
    Joiner,
}

/// The limits for requests of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeLimits {
    /// The longest block accepted from clients. The limit does not apply to blocks from other members.
    pub blocks: BlockLimits,
    /// The maximum size in bytes of a block that is inlined in its log entry, so that its put needs one disk sync
    /// instead of two. Default 4 KiB. Values above 64 KiB are treated as 64 KiB.
    pub inline_bytes_max: u32,
    /// The maximum total size in bytes of the blocks in concurrent puts through this node; further puts wait. Default
    /// 48 MiB.
    pub put_bytes_max: u32,
    /// The maximum number of concurrent puts and deletes through this node; further requests wait. Default 2,048.
    pub puts_max: usize,
    /// How long a request is retried before it fails. Default 10 s.
    pub request_timeout: Duration,
    /// How long an import stays open, and prevents garbage collection, after the client stopped renewing it. Default 10
    /// minutes. Use the same value on all nodes: the leader expires imports by its own value, and each node keeps its
    /// imports open by its own.
    pub import_lease: Duration,
}

impl NodeConfig {
    /// Creates the default configuration for a member of a group whose initial members are `genesis`.
    #[must_use]
    pub fn new(identity: Identity, genesis: Membership) -> Self {
        Self {
            identity,
            group: GroupId(0),
            genesis,
            origin: Origin::InitialMember,
            seed: seed(identity.node, identity.boot),
            driver: DriverConfig::default(),
            exchange: None,
            limits: NodeLimits::default(),
            witness: HighWaterMarks::default(),
        }
    }
}

impl Default for NodeLimits {
    fn default() -> Self {
        Self {
            blocks: BlockLimits::default(),
            inline_bytes_max: 4 << 10,
            put_bytes_max: 48 << 20,
            puts_max: 2_048,
            request_timeout: Duration::from_secs(10),
            import_lease: Duration::from_secs(600),
        }
    }
}

/// Derives an election timeout seed that differs for every node and every start. Nodes with the same seed draw the same
/// election timeouts, campaign at the same moments and split every vote. The id is therefore mixed in so that no simple
/// pattern of boot nonces cancels it out.
const fn seed(node: NodeId, boot: BootNonce) -> u64 {
    // The finaliser of SplitMix64 (Steele, Lea and Flood 2014).
    let mut mixed = node.0.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    boot.0 ^ mixed ^ (mixed >> 31)
}

#[cfg(test)]
mod tests;
