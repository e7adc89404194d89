//! The probation of a preferred voter.

use blockraft_types::{LogIndex, NodeId};

use crate::condition::{MemberHealthReport, PeerHealthReports};
use crate::event::ReplicaEvent;
use crate::preference::LeaderPreference;
use crate::tests::cluster::{Cluster, tight};

/// Member 1 leads, and member 2 and the preferred member 3 report at every tick.
struct Fixture {
    cluster: Cluster,
    preference: LeaderPreference,
    reports: PeerHealthReports,
    now: u64,
    /// The condition of member 3.
    condition: MemberHealthReport,
    /// The ticks that member 3 needs to store an entry. One is committed at every tick.
    disk_ticks: u64,
}

impl Fixture {
    fn new() -> Self {
        let mut cluster = Cluster::new(3, tight());
        let leader = cluster.elect();
        cluster.node(leader).step(ReplicaEvent::TransferLeadership { to: NodeId(1) });
        cluster.run(20);
        let condition = MemberHealthReport { priority: 2, ..MemberHealthReport::default() };
        let mut preference = LeaderPreference::default();
        preference.observe_leader(0, NodeId(1), PROBATION);
        Self { cluster, preference, reports: PeerHealthReports::new(PROBATION), now: 1_000, condition, disk_ticks: 1 }
    }

    /// The next transfer of a leader with priority `own`, and the whole seconds until then.
    fn next_transfer(&mut self, own: i32) -> Option<(u64, u64)> {
        let began = self.now;
        let mut status = self.cluster.node(1).replica.status().core;
        while self.now < began + 40_000 {
            self.now += 1;
            status.commit_index = LogIndex(self.now);
            for (node, condition, ticks) in [
                (2, MemberHealthReport { priority: 1, ..MemberHealthReport::default() }, 0),
                (3, self.condition, self.disk_ticks),
            ] {
                status.progress.get_mut(&NodeId(node)).unwrap().match_index = LogIndex(self.now - ticks);
                self.reports.take(self.now, NodeId(node), condition, LogIndex::ZERO);
            }
            self.preference.update(self.now, &status, &self.reports, TIMEOUT);
            let best = self.preference.best(self.now, &status.successors(TIMEOUT), &self.reports, own);
            if let Some((to, _)) = best.filter(|(_, end)| *end <= self.now) {
                self.preference.begin_transfer(to);
                return Some((to.0, (self.now - began) / 100));
            }
        }
        None
    }

    /// Member 3 leads for `ticks`, and then member 1 again.
    fn tenure(&mut self, ticks: u64) {
        self.preference.forget_candidates();
        self.preference.observe_leader(self.now, NodeId(3), PROBATION);
        self.now += ticks;
        self.preference.observe_leader(self.now, NodeId(1), PROBATION);
    }
}

#[test]
fn each_failed_transfer_doubles_the_probation_up_to_a_limit() {
    let mut fixture = Fixture::new();
    for seconds in [3, 6, 12, 24, 48, 96, 192, 384, 384] {
        assert_eq!(fixture.next_transfer(1), Some((3, seconds)));
    }
}

#[test]
fn a_voter_that_loses_each_transfer_does_not_keep_the_next_best_from_leading() {
    let mut fixture = Fixture::new();
    assert_eq!([fixture.next_transfer(0), fixture.next_transfer(0)], [Some((3, 3)), Some((2, 0))]);
}

#[test]
fn a_short_tenure_doubles_the_probation_once_and_a_long_one_resets_it() {
    let mut fixture = Fixture::new();
    for (seconds, tenure) in [(3, 100), (6, 38_399), (12, 38_400), (3, 0)] {
        assert_eq!(fixture.next_transfer(1), Some((3, seconds)));
        fixture.tenure(tenure);
    }
}

#[test]
fn a_voter_that_is_unfit_in_any_way_is_passed_over() {
    let faults: [fn(&mut Fixture); 4] = [
        |fixture| fixture.condition.is_log_full = true,
        |fixture| fixture.condition.is_obstructed = true,
        |fixture| fixture.condition.declines_leadership = true,
        |fixture| fixture.disk_ticks = u64::from(TIMEOUT) + 1,
    ];
    for fault in faults {
        let mut fixture = Fixture::new();
        fault(&mut fixture);
        assert_eq!(fixture.next_transfer(0), Some((2, 3)));
        assert_eq!(fixture.next_transfer(1), None);
    }
}

const PROBATION: u64 = 300;
const TIMEOUT: u32 = 30;
