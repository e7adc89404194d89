//! A node: the state surviving a power cut, and the state lost.

use std::collections::{BTreeMap, VecDeque};

use blockraft_blocks::Multihash;
use blockraft_types::{Incarnation, LogIndex, NodeId, Position};

use super::log::Log;
use crate::payloads::ticket::SnapshotExportId;
use crate::payloads::{BlockDescriptor, PayloadExchange, PendingProposalId, PutId};

#[derive(Debug)]
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) boot: u64,
    pub(super) life: Option<Life>,
    pub(super) store: BTreeMap<Multihash, u32>,
    pub(super) log: Log,
    pub(super) catalog: Catalog,
}

/// The state lost in a power cut.
#[derive(Debug)]
pub(super) struct Life {
    pub(super) exchange: PayloadExchange<BlockDescriptor>,
    pub(super) log: Log,
    pub(super) catalog: Catalog,
    pub(super) believes_leader: bool,
    /// Positions offered to the gate since the last complete drop.
    pub(super) offered: Vec<Position>,
    pub(super) puts: BTreeMap<PutId, (BlockDescriptor, u64)>,
    pub(super) proposals: BTreeMap<PendingProposalId, Vec<BlockDescriptor>>,
    /// Inlined bodies to be reported again after a start; `None` after the replay.
    pub(super) backlog: Option<VecDeque<(LogIndex, BlockDescriptor)>>,
    pub(super) ticks: u64,
    /// Open snapshot exports.
    pub(super) exports: BTreeMap<SnapshotExportId, Rows>,
}

/// Names and lengths.
pub(super) type Rows = BTreeMap<Multihash, u32>;

#[derive(Clone, Debug, Default)]
pub(super) struct Catalog {
    pub(super) rows: Rows,
    /// The rows of an unfinished import, or the rows before the last snapshot.
    pub(super) beside: Rows,
    pub(super) applied: usize,
}

impl Node {
    /// Writes the log to disk. A late sync never restores entries compacted meanwhile.
    pub(super) fn write_log(&mut self, log: &Log) {
        let base = self.log.base;
        self.log = log.clone();
        self.log.compact(base);
    }
}

pub(super) fn index_of(node: NodeId) -> usize {
    node.0 as usize - 1
}

pub(super) fn incarnation(node: NodeId) -> Incarnation {
    Incarnation::from_bytes([node.0 as u8; 16])
}
