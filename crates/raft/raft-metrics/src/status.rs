//! Turns a member's status into gauges and counters.

use std::collections::BTreeMap;

use blockraft_raft::{MemberStatus, NodeId, Role, Term};
use metrics::{Counter, Gauge};

use crate::registry::MetricsRegistry;
use crate::store::StoreMetrics;

pub(crate) struct StatusMetrics {
    registry: MetricsRegistry,
    info: Gauge,
    roles: [(Role, Gauge); 5],
    gauges: [(StatusValueFn, Gauge); 6],
    /// Each counter, with the function that reads its total from the status, and the total recorded so far. Only
    /// increases are added, so a restarted member continues the counters of its previous run.
    counters: [(StatusValueFn, Counter, u64); 2],
    leader_changes: Counter,
    backlog: Gauge,
    /// The last term for which `leader_changes` was incremented.
    counted: Option<Term>,
    /// The metrics of all current and former peers. The facade can't remove a series, so one that no longer applies is
    /// set to NaN.
    peers: BTreeMap<NodeId, PeerMetrics>,
    /// `None` until the member has reported a block store.
    store: Option<StoreMetrics>,
}

struct PeerMetrics {
    connected: Gauge,
    lag: Gauge,
    is_member: bool,
}

type StatusValueFn = fn(&MemberStatus) -> u64;

impl StatusMetrics {
    pub(crate) fn new(registry: MetricsRegistry, node: NodeId) -> Self {
        let help = "Always 1. The labels give the blockraft version and the node ID.";
        let labels = [("release", env!("CARGO_PKG_VERSION")), ("node", &node.to_string())];
        let info = registry.gauge("blockraft_info", help, &labels);
        let help = "1 for the node's current Raft role, 0 for the others.";
        let roles = ROLES.map(|role| (role, registry.gauge("blockraft_role", help, &[("role", &role.to_string())])));
        let gauges = GAUGES.map(|(name, help, figure)| (figure, registry.gauge(name, help, &[])));
        let counters = COUNTERS.map(|(name, help, figure)| (figure, registry.counter(name, help, &[]), 0));
        let help = "Terms in which this node has seen a leader.";
        let leader_changes = registry.counter("blockraft_leader_changes_total", help, &[]);
        let help = "How long the oldest committed command has waited to be applied, here or at a majority.";
        let backlog = registry.gauge("blockraft_apply_backlog_seconds", help, &[]);
        Self {
            registry,
            info,
            roles,
            gauges,
            counters,
            leader_changes,
            backlog,
            counted: None,
            peers: BTreeMap::new(),
            store: None,
        }
    }

    pub(crate) fn record(&mut self, status: &MemberStatus) {
        // Set the gauges of a stopped member to NaN. The `metrics` facade can't remove a series, and stale values of a
        // deleted group would raise alerts for ever.
        let set = |gauge: &Gauge, value: f64| gauge.set(if status.has_stopped { f64::NAN } else { value });
        set(&self.info, 1.0);
        for (role, gauge) in &self.roles {
            set(gauge, f64::from(*role == status.stats.state));
        }
        for (figure, gauge) in &self.gauges {
            set(gauge, figure(status) as f64);
        }
        for (figure, counter, added) in &mut self.counters {
            let total = figure(status).max(*added);
            counter.increment(total - core::mem::replace(added, total));
        }
        if status.stats.leader.is_some() && self.counted < Some(status.stats.term) {
            self.counted = Some(status.stats.term);
            self.leader_changes.increment(1);
        }
        set(&self.backlog, status.apply_backlog.as_secs_f64());
        if let Some(now) = &status.store {
            self.store.get_or_insert_with(|| StoreMetrics::new(&self.registry)).record(now);
        }
        if let Some(store) = self.store.as_ref().filter(|_| status.has_stopped) {
            store.end();
        }
        self.record_peers(status);
    }

    fn record_peers(&mut self, status: &MemberStatus) {
        for health in &status.peers {
            let peer = self.peers.entry(health.id).or_insert_with(|| PeerMetrics::new(&self.registry, health.id));
            peer.is_member = true;
            peer.connected.set(u8::from(health.connected));
            let stored = health.match_index.filter(|_| status.stats.state == Role::Leader);
            peer.lag.set(stored.map_or(f64::NAN, |stored| status.last_index.0.saturating_sub(stored.0) as f64));
        }
        for (id, peer) in &mut self.peers {
            if peer.is_member && status.peers.iter().all(|health| health.id != *id) {
                peer.is_member = false;
                peer.connected.set(f64::NAN);
                peer.lag.set(f64::NAN);
            }
        }
    }
}

impl PeerMetrics {
    fn new(registry: &MetricsRegistry, id: NodeId) -> Self {
        let id = id.to_string();
        let gauge = |name, help| registry.gauge(name, help, &[("member", &id)]);
        let connected = gauge("blockraft_peer_connected", "1 if the node is connected to the member, otherwise 0.");
        let lag = gauge("blockraft_member_lag_entries", "Replication lag of a member in log entries. Leader only.");
        Self { connected, lag, is_member: true }
    }
}

const ROLES: [Role; 5] = [Role::Learner, Role::Follower, Role::PreCandidate, Role::Candidate, Role::Leader];

const GAUGES: [(&str, &str, StatusValueFn); 6] = [
    ("blockraft_term", "The node's current Raft term.", |now| now.stats.term.0),
    ("blockraft_leader_known", "1 if the node knows the current leader.", |now| now.stats.leader.is_some().into()),
    ("blockraft_commit_index", "Index of the last log entry known to be committed.", |now| now.stats.commit_index.0),
    ("blockraft_applied_index", "Index of the last applied log entry.", |now| now.stats.last_applied.0),
    ("blockraft_log_entries", "Number of entries in the Raft log.", |now| now.stats.log_size),
    ("blockraft_log_bytes", "Total size of the entries in the Raft log.", |now| now.log_bytes),
];

const COUNTERS: [(&str, &str, StatusValueFn); 2] = [
    ("blockraft_log_write_stalls_total", "Raft log writes that took longer than an election timeout.", |now| {
        now.log_write_stalls
    }),
    (
        "blockraft_messages_dropped_total",
        "Messages from other members dropped because the node could not keep up.",
        |now| now.messages_dropped,
    ),
];
