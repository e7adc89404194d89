//! Loss of promised state: a node's disks are wiped, roll back, or lose the end of the log.

use blockraft_catalog::MemoryTable;
use blockraft_driver::high_water::HighWaterMark;
use blockraft_log::MemoryDisk;

use crate::block_disk::BlockDisk;
use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::event_queue::EventKind;
use crate::high_water_model::{RollbackDetection, RollbackKind, RolledBackNode};
use crate::member::{BackUp, Disks, Member};
use crate::node_index::node_at;
use crate::shadow::is_quorum;

impl Member {
    /// Wipes the node's disks, with all promised state.
    pub(crate) fn wipe(&mut self, env: &mut Environment) {
        self.cut_power(env);
        env.end_fork(self.node_index);
        self.disks = Disks::Wiped;
        self.blocks = BlockDisk::default();
        self.log = MemoryDisk::new();
        self.table = MemoryTable::new();
        self.back_up = None;
        self.verdict = None;
        env.high_water_model.forget(self.node_index);
        env.shadows.forget_remembered(self.node_index);
        if env.high_water_model.is_rolled_back(self.node_index) {
            env.high_water_model.close();
        }
    }

    /// Copies the node's disks, unless the node is a quorum alone in their configuration: no peer could prove a
    /// rollback.
    pub(crate) fn back_up(&mut self, env: &Environment) {
        let (own, members) = env.shadows.on_disk(self.node_index);
        // A node with a lost tail knows that its log lacks entries.
        let is_whole = !env.shadows.is_recovering(self.node_index);
        if !is_whole || is_quorum(members, |node| node == node_at(self.node_index)) {
            return;
        }
        let blocks = self.blocks.copy();
        let log = self.log.copy();
        let table = self.table.copy();
        self.back_up = Some(BackUp { own, blocks, log, table });
    }

    /// The high-water mark of the copied disks, if a copy exists.
    pub(crate) fn backed_up(&self) -> Option<HighWaterMark> {
        self.back_up.as_ref().map(|back_up| back_up.own)
    }

    /// Restarts the node with the disks of the copy, or with empty disks.
    pub(crate) fn relapse(&mut self, env: &mut Environment, disks: RollbackKind) {
        self.cut_power(env);
        let back_up = self.back_up.take().filter(|_| disks == RollbackKind::RolledBack);
        let BackUp { own, blocks, log, table } = back_up.unwrap_or_default();
        self.blocks = blocks;
        self.log = log;
        self.table = table;
        env.high_water_model.forget(self.node_index);
        env.shadows.forget_remembered(self.node_index);
        // Peers that can prove the rollback are reachable at the start, or only later.
        let timeout = env.parameters.downtime.max + 2 * env.parameters.election_max();
        let alone = if self.rng.permille(400) { self.rng.between(0, timeout) } else { 0 };
        env.high_water_model.accuse(RolledBackNode {
            node_index: self.node_index,
            own,
            disks,
            alone_until: env.now + alone,
            detection: RollbackDetection::Open,
        });
        for other in (0..env.parameters.node_slots()).filter(|other| *other != self.node_index) {
            env.after(alone, self.node_index, None, EventKind::Session { other });
        }
    }

    /// Remembers the log's current state, for a later loss of its end.
    pub(crate) fn remember(&self, env: &mut Environment) {
        self.log.remember();
        env.shadows.remember(self.node_index);
    }

    /// Cuts the node's power, and returns the log to its remembered state although all later writes were synced.
    pub(crate) fn lose_tail(&mut self, env: &mut Environment) {
        self.cut_power(env);
        self.log.lose_tail();
        if env.shadows.lose_tail(self.node_index) {
            let now = env.now;
            env.trace.say(now, format_args!("node {} loses the end of its log", self.node_index + 1));
            env.meet(CoveragePoint::LostTail);
        }
    }
}
