//! Applied log entries that become unreadable in running members, while another member still needs them.

use blockraft_raft::{LogIndex, NodeId};
use blockraft_testkit::rand::RngExt;

use crate::tests::faults::nemesis::Nemesis;
use crate::tests::group::{TestApp, until};
use crate::tests::store::delete;

impl<A: TestApp> Nemesis<'_, A> {
    /// The member `late` must catch up without an operator, and no member may stop.
    pub(super) async fn damage_logs(&mut self, late: u64) {
        // A member that waits for a snapshot can't respond.
        self.group.traffic.lock().loses_transfers = false;
        let others = Vec::from_iter(self.group.listed.iter().copied().filter(|id| *id != late));
        others.iter().for_each(|id| self.group.network.disconnect(NodeId(late), NodeId(*id)));
        let first = self.group[late].last_entry().map_or(0, |entry| entry.index.0) + 1;
        self.restart_with_long_logs(&others).await;
        let count = self.rng.random_range(1..6);
        for number in self.new_numbers(count) {
            until(async || self.group[others[0]].append_entry(A::command(delete(number))).await.is_ok()).await;
        }
        self.pause().await;
        // After a start, a member has no entries in memory.
        self.restart_with_long_logs(&others).await;
        for id in self.group.listed.clone() {
            let applied = self.group[id].stats().last_applied.0;
            let lowest = if id == late { applied.saturating_sub(8) } else { first.min(applied) };
            for _ in 0..self.rng.random_range(0..4) {
                self.group.storages[&id].log_disk().damage(LogIndex(self.rng.random_range(lowest..=applied)));
            }
            println!("  the log of {id} is damaged: {}", self.group.storages[&id].log_disk().is_damaged());
        }

        // Perhaps the quorum needs the late member.
        let leaving = self.rng.random_bool(0.3).then(|| others[self.rng.random_range(0..2)]);
        if leaving.is_some() {
            self.group.network.disconnect(NodeId(others[0]), NodeId(others[1]));
        }
        for id in others.iter().filter(|id| Some(**id) != leaving) {
            self.group.network.reconnect(NodeId(late), NodeId(*id));
        }
        let number = self.new_numbers(1)[0];
        until(async || self.group[late].append_entry(A::command(delete(number))).await.is_ok()).await;
        for (one, other) in [(late, others[0]), (late, others[1]), (others[0], others[1])] {
            self.group.network.reconnect(NodeId(one), NodeId(other));
        }
        self.pause().await;
        // A start refuses a log with damage that no read has found.
        self.group.storages.values().for_each(|storage| storage.log_disk().repair());
    }

    /// The usual limit would soon drop the entries that the late member needs.
    async fn restart_with_long_logs(&mut self, ids: &[u64]) {
        let usual = self.group.config;
        self.group.config = usual.with_max_log_entries(256);
        for id in ids {
            self.group.crash(*id).await;
        }
        self.start_stopped().await;
        self.group.config = usual;
        for id in ids {
            until(async || self.group[*id].read(|_| ()).await.is_ok()).await;
        }
    }
}
