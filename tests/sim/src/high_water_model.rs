//! The high-water marks that nodes must have of each other, and the rolled-back node.
//!
//! A node with rolled-back disks is restricted until it has detected the rollback. Only peers that remember more than
//! the node's disks hold can prove the rollback. Without a reachable peer of that kind, a real node would continue with
//! the others, and no invariant could be demanded of it. Until the detection, the node therefore meets only peers with
//! proof, and must never send a consensus message. Afterwards it may meet any peer: the rollback is recorded on disk,
//! so the node stays silent by itself, however often it is started.

use blockraft_driver::high_water::HighWaterMark;

use crate::time::Time;

/// The memory of all nodes.
#[derive(Debug)]
pub(crate) struct HighWaterModel {
    /// The saved high-water marks, by observer and by remembered node.
    seen: Vec<Vec<HighWaterMark>>,
    rolled_back: Option<RolledBackNode>,
}

/// A node with rolled-back or empty disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RolledBackNode {
    pub(crate) node_index: usize,
    /// The high-water mark of the node's present disks.
    pub(crate) own: HighWaterMark,
    pub(crate) disks: RollbackKind,
    /// The node has no connections until then.
    pub(crate) alone_until: Time,
    pub(crate) detection: RollbackDetection,
}

/// Whether the rolled-back node has detected the rollback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RollbackDetection {
    Open,
    FoundOut,
}

/// The damage to the disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RollbackKind {
    RolledBack,
    Emptied,
}

impl HighWaterModel {
    pub(crate) fn new(node_indices: usize) -> Self {
        Self { seen: vec![vec![HighWaterMark::default(); node_indices]; node_indices], rolled_back: None }
    }

    /// Notes that `observer` has saved the mark `past` of `other`.
    pub(crate) fn heard(&mut self, observer: usize, other: usize, past: HighWaterMark) {
        self.seen[observer][other].raise(past);
    }

    /// Drops the whole memory of `observer`, after a change of its disks.
    pub(crate) fn forget(&mut self, observer: usize) {
        self.seen[observer].fill(HighWaterMark::default());
    }

    /// The high-water mark of `other` in the memory of `observer`.
    pub(crate) fn past(&self, observer: usize, other: usize) -> HighWaterMark {
        self.seen[observer][other]
    }

    /// Whether `observer` may meet the rolled-back node: it can prove the rollback, or the node has detected it
    /// already.
    pub(crate) fn may_meet(&self, now: Time, observer: usize, accused: usize) -> bool {
        self.rolled_back.is_some_and(|rolled_back| {
            let tells = rolled_back.alone_until <= now && rolled_back.own.lacks(self.seen[observer][accused]);
            rolled_back.node_index == accused && (tells || rolled_back.detection == RollbackDetection::FoundOut)
        })
    }

    pub(crate) const fn rolled_back(&self) -> Option<RolledBackNode> {
        self.rolled_back
    }

    pub(crate) fn is_rolled_back(&self, node_index: usize) -> bool {
        self.rolled_back.is_some_and(|rolled_back| rolled_back.node_index == node_index)
    }

    pub(crate) const fn accuse(&mut self, rolled_back: RolledBackNode) {
        self.rolled_back = Some(rolled_back);
    }

    /// Notes that the rolled-back node has detected the rollback.
    pub(crate) const fn note_detected(&mut self) {
        if let Some(rolled_back) = &mut self.rolled_back {
            rolled_back.detection = RollbackDetection::FoundOut;
        }
    }

    /// Ends the restrictions on the rolled-back node.
    pub(crate) const fn close(&mut self) {
        self.rolled_back = None;
    }
}
