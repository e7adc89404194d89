//! Checks that a write has an unknown outcome only if its node or a quorum was down.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use anyhow::Result;

use crate::cluster::model::endpoint::UnknownOutcome;
use crate::cluster::operator::unix_ms;

/// A write that succeeded or has an unknown outcome.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    /// `None` for the command line, which may use any node.
    node: Option<usize>,
    unix_ms: RangeInclusive<u64>,
    /// The error, if the outcome is unknown.
    unknown: Option<String>,
}

/// The time from a fault until the node's process was started or continued.
#[derive(Clone, Debug)]
pub(crate) struct Outage {
    pub(crate) node: usize,
    pub(crate) unix_ms: RangeInclusive<u64>,
}

impl Write {
    /// A write that ends now; `None` if it was refused.
    pub(crate) fn ended<T>(node: Option<usize>, begun_unix_ms: u64, response: &Result<T>) -> Option<Self> {
        let unknown = match response {
            Ok(_) => None,
            Err(error) if error.is::<UnknownOutcome>() => Some(format!("{error:#}")),
            Err(_) => return None,
        };
        Some(Self { node, unix_ms: begun_unix_ms..=unix_ms(), unknown })
    }
}

/// The complaints about a cluster of `nodes` fixed members, whose only faults were `outages`.
pub(crate) fn unexplained(writes: &[Write], outages: &[Outage], nodes: usize) -> Vec<String> {
    let outages: Vec<Outage> = outages.iter().map(|outage| until_first_write(outage, writes)).collect();
    let is_explained = |write: &Write| {
        let starts = outages.iter().map(|outage| outage.unix_ms.start()).filter(|time| write.unix_ms.contains(time));
        starts.chain([write.unix_ms.start()]).any(|time| {
            let current = outages.iter().filter(|outage| outage.unix_ms.contains(time));
            let down: BTreeSet<usize> = current.map(|outage| outage.node).collect();
            nodes <= 2 * down.len() || write.node.is_some_and(|node| down.contains(&node))
        })
    };
    let unexplained = writes.iter().filter(|write| write.unknown.is_some() && !is_explained(write));
    unexplained.map(|write| format!("an unknown outcome, although the node and a quorum were up: {write:?}")).collect()
}

/// A start is slow on a busy machine, so a node counts as down until it has completed a write.
fn until_first_write(outage: &Outage, writes: &[Write]) -> Outage {
    let completed = writes.iter().filter(|write| write.node == Some(outage.node) && write.unknown.is_none());
    let later = completed.filter(|write| outage.unix_ms.end() < write.unix_ms.start());
    let end = later.map(|write| *write.unix_ms.end()).min().unwrap_or(u64::MAX);
    Outage { node: outage.node, unix_ms: *outage.unix_ms.start()..=end }
}

#[cfg(test)]
mod tests;
