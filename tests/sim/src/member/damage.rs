//! Loss of promised state: a node's disks are wiped, roll back, or lose the end of the log.

use blockraft_catalog::MemoryTable;
use blockraft_driver::high_water::HighWaterMark;
use blockraft_log::MemoryDisk;

use crate::block_disk::BlockDisk;
use crate::event_queue::EventKind;
use crate::coverage::CoveragePoint;
use crate::member::{BackUp, Disks, Member};
use crate::node_index::node_at;
use crate::shadow::is_quorum;
use crate::environment::Environment;
use crate::high_water_model::{RollbackDetection, RollbackKind, RolledBackNode};

impl Member {
    /// Wipes the node's disks, with all promised state.
    pub(crate) fn wipe(&mut self, stage: &mut Environment) {
        self.cut_power(stage);
        stage.end_fork(self.place);
        self.disks = Disks::Wiped;
        self.blocks = BlockDisk::default();
        self.log = MemoryDisk::new();
        self.table = MemoryTable::new();
        self.back_up = None;
        self.verdict = None;
        stage.testimony.forget(self.place);
        stage.shadows.forget_remembered(self.place);
        if stage.testimony.is_on_trial(self.place) {
            stage.testimony.close();
        }
    }

    /// Copies the node's disks, unless the node is a quorum alone in their configuration: no peer could prove a
    /// rollback.
    pub(crate) fn back_up(&mut self, stage: &Environment) {
        let (own, members) = stage.shadows.on_disk(self.place);
        // A node with a lost tail knows that its log lacks entries.
        let is_whole = !stage.shadows.is_recovering(self.place);
        if !is_whole || is_quorum(members, |node| node == node_at(self.place)) {
            return;
        }
        let (blocks, log, table) = (self.blocks.copy(), self.log.copy(), self.table.copy());
        self.back_up = Some(BackUp { own, blocks, log, table });
    }

    /// The high-water mark of the copied disks, if a copy exists.
    pub(crate) fn backed_up(&self) -> Option<HighWaterMark> {
        self.back_up.as_ref().map(|back_up| back_up.own)
    }

    /// Restarts the node with the disks of the copy, or with empty disks.
    pub(crate) fn relapse(&mut self, stage: &mut Environment, disks: RollbackKind) {
        self.cut_power(stage);
        let back_up = self.back_up.take().filter(|_| disks == RollbackKind::RolledBack);
        let BackUp { own, blocks, log, table } = back_up.unwrap_or_default();
        (self.blocks, self.log, self.table) = (blocks, log, table);
        stage.testimony.forget(self.place);
        stage.shadows.forget_remembered(self.place);
        // Peers that can prove the rollback are reachable at the start, or only later.
        let patience = stage.weather.downtime.max + 2 * stage.weather.election_max();
        let alone = if self.chance.permille(400) { self.chance.between(0, patience) } else { 0 };
        stage.testimony.accuse(RolledBackNode {
            place: self.place,
            own,
            disks,
            alone_until: stage.now + alone,
            course: RollbackDetection::Open,
        });
        for other in (0..stage.weather.places()).filter(|other| *other != self.place) {
            stage.after(alone, self.place, None, EventKind::Session { other });
        }
    }

    /// Remembers the log's current state, for a later loss of its end.
    pub(crate) fn remember(&self, stage: &mut Environment) {
        self.log.remember();
        stage.shadows.remember(self.place);
    }

    /// Cuts the node's power, and returns the log to its remembered state although all later writes were synced.
    pub(crate) fn lose_tail(&mut self, stage: &mut Environment) {
        self.cut_power(stage);
        self.log.lose_tail();
        if stage.shadows.lose_tail(self.place) {
            let now = stage.now;
            stage.trace.say(now, format_args!("node {} loses the end of its log", self.place + 1));
            stage.meet(CoveragePoint::LostTail);
        }
    }
}
