//! Finds the bottleneck of puts from the latencies that the nodes report for each stage of a put.

use core::fmt;
use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_client::Histogram;
use blockraft_types::NodeId;

/// One node's latency histogram for each stage of a put, by stage name.
pub(super) type NodeTimes = BTreeMap<String, Histogram>;

/// The part of the system that takes most of a put's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bottleneck {
    /// Most of a put's time is spent outside the nodes: in the client, or on the network to it.
    Client,
    /// Hashing the blocks at the nodes that receive them.
    Hash,
    /// Queueing at a node: more puts arrive at once than the node can process concurrently.
    Capacity,
    /// The disk with a node's blocks.
    BlockDisk(NodeId),
    /// The disk with a node's log.
    LogDisk(NodeId),
    /// Copying the blocks' bytes to the other nodes.
    Copies,
    /// Replicating the put's log entry to the other nodes, and applying it.
    Entry,
}

impl fmt::Display for Bottleneck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Client => {
                f.write_str("work outside the nodes: the network, or this machine's processor and its queue")
            }
            Self::Hash => f.write_str("hashing at the nodes: more cores, or cores with SHA instructions, would help"),
            Self::Capacity => f.write_str("waiting for other puts: fewer --clients would be as fast"),
            Self::BlockDisk(node) => write!(f, "the disk of node {node}, which writes the blocks"),
            Self::LogDisk(node) => write!(f, "the disk of node {node}, which writes the log"),
            Self::Copies => f.write_str("block replication: the network, or the nodes' processors"),
            Self::Entry => f.write_str("consensus between the nodes: the network, or their processors"),
        }
    }
}

/// Finds the bottleneck, given the median put latency `put` that the client measured. Returns `None` if the nodes
/// report no latencies.
pub(super) fn bottleneck(
    put: Duration,
    leader: Option<NodeId>,
    nodes: &BTreeMap<NodeId, NodeTimes>,
) -> Option<Bottleneck> {
    let of_stage = |stage: &str| {
        let medians = nodes.iter().filter_map(|(node, stages)| Some((stages.get(stage)?.quantile(0.5), *node)));
        let mut medians: Vec<(Duration, NodeId)> = medians.collect();
        medians.sort_unstable();
        medians
    };
    // Ignore nodes that received very few puts, such as only a client's first ones: their latencies don't represent the
    // median put.
    let puts_at = |node: &NodeId| nodes.get(node).and_then(|stages| stages.get("put")).map_or(0, Histogram::count);
    let puts_min = nodes.keys().map(puts_at).max()? / PUTS_RATIO_MAX;
    let longest_of =
        |stage: &str| of_stage(stage).iter().rfind(|(_, node)| puts_at(node) >= puts_min).map(|(time, _)| *time);
    if 2 * (longest_of("put")? + longest_of("hash").unwrap_or_default()) < put {
        return Some(Bottleneck::Client);
    }
    let stages = ["hash", "room", "copies", "entry"].into_iter().filter_map(|stage| Some((longest_of(stage)?, stage)));
    let (longest, stage) = stages.max()?;
    // A put waits for the leader's disk, and for the fastest disks that form a majority. Blame the slowest of these if
    // its write takes at least half of the longest stage.
    let disk = |write: &str| {
        let writes = of_stage(write);
        let majority = writes.get(nodes.len() / 2);
        let of_leader = writes.iter().find(|(_, node)| Some(*node) == leader);
        majority.max(of_leader).filter(|(time, _)| longest <= 2 * *time).map(|(_, node)| *node)
    };
    Some(match stage {
        "hash" => Bottleneck::Hash,
        "room" => Bottleneck::Capacity,
        "copies" => disk("block_write").map_or(Bottleneck::Copies, Bottleneck::BlockDisk),
        _ => disk("log_write").map_or(Bottleneck::Entry, Bottleneck::LogDisk),
    })
}

/// The maximum ratio between the put counts of the busiest node and another node. Beyond it, the other node's stage
/// times are ignored in the search for the bottleneck.
const PUTS_RATIO_MAX: u64 = 20;

#[cfg(test)]
mod tests;
