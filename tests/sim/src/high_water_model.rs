//! The high-water marks that nodes must have of each other, and the node on trial.
//!
//! A node with rolled-back disks is on trial until it has detected the rollback. Only peers that remember more than the
//! node's disks hold can prove the rollback. Without a reachable peer of that kind, a real node would go on with the
//! others, and no law could be demanded of it. During the trial the node therefore meets only peers with proof, and
//! must never send a consensus message. After the detection it may meet any peer: the rollback is recorded on disk, so
//! the node stays silent by itself, however often it is started.

use blockraft_driver::high_water::HighWaterMark;

use crate::time::Time;

/// The memory of all nodes.
#[derive(Debug)]
pub(crate) struct HighWaterModel {
    /// The saved high-water marks, by observer and by remembered node.
    seen: Vec<Vec<HighWaterMark>>,
    trial: Option<RolledBackNode>,
}

/// A node with rolled-back or empty disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RolledBackNode {
    pub(crate) place: usize,
    /// The high-water mark of the node's present disks.
    pub(crate) own: HighWaterMark,
    pub(crate) disks: RollbackKind,
    /// The node has no connections until then.
    pub(crate) alone_until: Time,
    pub(crate) course: RollbackDetection,
}

/// Whether the node on trial has detected the rollback.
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
    pub(crate) fn new(places: usize) -> Self {
        Self { seen: vec![vec![HighWaterMark::default(); places]; places], trial: None }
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

    /// Whether `observer` may meet the node on trial: it can prove the rollback, or the node has detected it already.
    pub(crate) fn may_meet(&self, now: Time, observer: usize, accused: usize) -> bool {
        self.trial.is_some_and(|trial| {
            let tells = trial.alone_until <= now && trial.own.lacks(self.seen[observer][accused]);
            trial.place == accused && (tells || trial.course == RollbackDetection::FoundOut)
        })
    }

    pub(crate) const fn trial(&self) -> Option<RolledBackNode> {
        self.trial
    }

    pub(crate) fn is_on_trial(&self, place: usize) -> bool {
        self.trial.is_some_and(|trial| trial.place == place)
    }

    pub(crate) const fn accuse(&mut self, trial: RolledBackNode) {
        self.trial = Some(trial);
    }

    /// Notes that the node on trial has detected the rollback.
    pub(crate) const fn convict(&mut self) {
        if let Some(trial) = &mut self.trial {
            trial.course = RollbackDetection::FoundOut;
        }
    }

    /// Ends the trial.
    pub(crate) const fn close(&mut self) {
        self.trial = None;
    }
}
