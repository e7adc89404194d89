//! This node's health and readiness, and the cluster's health verdict.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::UNIX_EPOCH;

use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::payloads::reserve;
use blockraft_node_core::payloads::status::{SnapshotImportStatus, StoreStatus};
use blockraft_protocol::client::{
    BucketPhase, Connection, GroupStatus, MemberKind, MemberReport, MemberStatus, NodeHealth, NodeStatus, PeerReport,
    QuorumSafetyMargin, STATUS_ROWS_MAX, StoreHealth,
};
use blockraft_protocol::health::{
    ClockOffset, ClusterObservations, HealthVerdict, MissingReportReason, NodeObservation, ReadinessInputs,
};
use blockraft_transport::{ConnectFailure, PeerStatus};
use blockraft_types::{Membership, NodeId};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use crate::data_plane::group_gate::InputBatch;
use crate::node::{Node, NodeState};
use crate::peers::cluster_health::ClusterHealth;
use crate::peers::reports;
use crate::peers::reports::{REQUESTS_MAX, ReportRequest};
use crate::runtime;

// The health of this node's disk and block copies, and the members that are out of space.
impl Node {
    /// The health of this node's disk and block copies. Waits half a second at most for the disk.
    pub async fn health(&self) -> NodeHealth {
        let mut health = NodeHealth::default();
        let (free_bytes, awaits_copies) = tokio::join!(
            timeout(DISK_STALL_TIMEOUT, self.free_bytes()),
            timeout(DISK_STALL_TIMEOUT, self.awaits_copies())
        );
        health.free_bytes = free_bytes.ok().flatten();
        self.shared.reader.scrub.borrow().report(&mut health);
        health.store = self.store_health();
        health.is_shutting_down = self.is_shutting_down();
        let exchange = self.shared.exchange.borrow();
        health.lacks_copies |= awaits_copies.unwrap_or(true);
        health.snapshot_blocks = (exchange.import == SnapshotImportStatus::Running).then_some(exchange.snapshot_blocks);
        health
    }

    /// Reports the disk as full if a large block wouldn't fit in addition to the `reserve_bytes` that the store keeps
    /// free. The report lasts until a probe finds space.
    ///
    /// Call this method at startup. Otherwise the node learns of a full disk only from the next write that fails.
    #[doc(hidden)]
    pub async fn check_free_space(&self, reserve_bytes: u64) {
        let needed = reserve_bytes.saturating_add(LARGE_BLOCK_BYTES.into());
        if self.free_bytes().await.is_none_or(|free| needed <= free) {
            return;
        }
        let call = InputBatch::Call(Box::new(|exchange| exchange.assume_full(LARGE_BLOCK_BYTES)));
        let _stopped = self.shared.reader.driver.gate(call);
        // The data plane's status lags by a few ticks. Wait until it shows the full store, so that the first client
        // doesn't see the disk reported as healthy.
        let mut status = self.shared.exchange.clone();
        let is_reported = async { status.wait_for(|status| status.store != StoreStatus::Working).await.is_ok() };
        let _has_space = timeout(DISK_STALL_TIMEOUT, is_reported).await;
    }

    /// Announces a coming shutdown: the node fails readiness checks from now on, and `can-stop` no longer counts on it.
    /// It continues to work as a full member.
    #[doc(hidden)]
    pub fn announce_shutdown(&self) {
        self.shared.is_shutting_down.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_shutting_down(&self) -> bool {
        self.shared.is_shutting_down.load(Ordering::Relaxed)
    }

    pub(crate) fn store_health(&self) -> StoreHealth {
        match self.shared.exchange.borrow().store {
            StoreStatus::Working => StoreHealth::Working,
            StoreStatus::Full => StoreHealth::Full,
            StoreStatus::Stalled => StoreHealth::Stalled,
            StoreStatus::Poisoned => StoreHealth::Failed,
        }
    }

    /// Whether a block copy that this node needs is being repaired. Blocks in an intact pack don't count: reading one
    /// from peers starts a repair too, but it needs no local copy.
    async fn awaits_copies(&self) -> bool {
        let reader = &self.shared.reader;
        let repairs = self.shared.exchange.borrow().repairs;
        if repairs == 0 || !reader.rows.tier().is_ok_and(|tier| tier.value.is_some_and(|tier| tier.is_in_use())) {
            return repairs > 0;
        }
        let (reply_sender, reply_receiver) = oneshot::channel();
        // Ignore the result: a stopped driver drops the closure and its reply sender, which ends the wait below.
        let _ = reader
            .driver
            .gate(InputBatch::Call(Box::new(move |exchange| drop(reply_sender.send(exchange.under_repair())))));
        let Ok(names) = reply_receiver.await else { return true };
        let count = names.len();
        reader.are_cold(names).await.into_iter().filter(|is_cold| *is_cold).count() < count
    }

    /// The members with a full store, this node included.
    #[must_use]
    pub fn full_members(&self) -> Vec<NodeId> {
        let exchange = self.shared.exchange.borrow();
        let mut full = exchange.full_peers.clone();
        full.extend((exchange.store == StoreStatus::Full).then_some(self.shared.identity.node));
        full
    }

    /// The quorum's safety margin, as in [`Status::reserve`](crate::Status::reserve), except that a voter with a [full
    /// disk](Self::full_members) counts as lagging far behind.
    #[must_use]
    pub fn reserve(&self) -> Option<blockraft_node_core::payloads::QuorumSafetyMargin> {
        let status = self.status();
        let full = self.full_members();
        let with_space: Vec<_> = status.lags().iter().filter(|lag| !full.contains(&lag.node)).copied().collect();
        (!status.lags().is_empty()).then(|| reserve(&status.driver.core.membership, &with_space))
    }
}

// This node's report for the health verdict, which clients and other members ask for.
impl Node {
    /// Builds this node's health report. Needs no quorum, and waits half a second at most for the disk and the bucket.
    #[doc(hidden)]
    pub async fn report(&self) -> MemberReport {
        let (health, audit, is_replaced, keys) = futures::join!(
            self.health(),
            timeout(DISK_TIMEOUT, self.catalog_audit()),
            timeout(DISK_TIMEOUT, self.is_replaced()),
            timeout(DISK_TIMEOUT, self.key_report())
        );
        let mut report = MemberReport::new(self.wire_status());
        report.health = Some(health);
        report.bucket = Some(self.bucket_status()).filter(|bucket| bucket.phase != BucketPhase::None);
        report.audit = audit.ok().and_then(Result::ok);
        report.clock = Some(since_1970().as_secs());
        report.superseded_by = self.superseded_by();
        report.is_replaced = is_replaced.ok();
        let (keys, problems) = keys.ok().flatten().unzip();
        let problems = problems.unwrap_or_default();
        report.keys = keys;
        report.undone_recoveries = Vec::from_iter(self.removal_fence().undone_recoveries());
        report.key_conflict = problems.conflict;
        report.damaged_key = problems.damaged;
        let membership = self.memberships().borrow().membership.clone();
        let peer = |node| {
            PeerReport::new(node, membership.addresses.get(&node).map(String::as_str), self.connect_failure(node))
        };
        // List the peers from this report's group status rather than from `membership`: the health rules treat a peer
        // that is missing from that status as removed.
        let members = report.group().into_iter().flat_map(|group| &group.members).map(|member| member.node);
        let others = members.filter(|node| *node != self.shared.identity.node);
        report.peers = others.chain(self.removal_fence().refused_peers()).take(STATUS_ROWS_MAX).map(peer).collect();
        report
    }

    /// This node's status in wire format, without the members' client addresses.
    #[doc(hidden)]
    #[must_use]
    pub fn wire_status(&self) -> NodeStatus {
        let identity = self.shared.identity;
        NodeStatus {
            cluster: identity.cluster,
            node: identity.node,
            incarnation: identity.incarnation,
            release: env!("CARGO_PKG_VERSION").to_owned(),
            uptime_ms: u64::try_from(self.shared.reader.uptime.now().0.as_millis()).unwrap_or(u64::MAX),
            groups: vec![self.group_status()],
        }
    }

    pub(crate) fn group_status(&self) -> GroupStatus {
        let status = self.status();
        let core = &status.driver.core;
        let member = |node: NodeId| {
            let is_connected = status.peers.iter().any(|peer| peer.node == node && peer.connected.is_some());
            MemberStatus {
                node,
                kind: kind_of(&core.membership, node),
                connection: match (node == status.identity.node, is_connected) {
                    (true, _) => Connection::Itself,
                    (false, true) => Connection::Up,
                    (false, false) => Connection::Down,
                },
                address: None,
                match_index: core.progress.get(&node).map(|progress| progress.match_index),
                payload_lag_bytes: status.lags().iter().find(|lag| lag.node == node).map(|lag| lag.bytes),
            }
        };
        GroupStatus {
            group: status.driver.group,
            role: status.role(),
            term: status.term(),
            leader: status.leader(),
            log_first: core.anchor.index.next(),
            log_last: core.last,
            lost_tail: core.lost_tail,
            commit_index: core.commit_index,
            last_applied: status.catalog.position,
            blocks: status.catalog.blocks,
            block_bytes: status.catalog.bytes,
            reserve: status.reserve().map(reserve_of),
            members: core.membership.members().map(|(node, _)| member(node)).collect(),
        }
    }
}

// Collects the facts for the cluster's health verdict and for this node's readiness. The rules are in the `health`
// module of `blockraft-protocol`.
impl Node {
    /// The cluster's health, from every member's report. Needs no quorum, and takes a few seconds at most.
    ///
    /// Callers share a result for a second, so that they can't flood the other members with requests.
    #[doc(hidden)]
    pub async fn cluster_health(&self) -> Arc<ClusterHealth> {
        let called = Instant::now();
        self.cluster_health_unless(|latest| called < latest.ended + SHARED_FOR).await
    }

    /// As [`cluster_health`](Self::cluster_health), but all reports are requested after this call began.
    #[doc(hidden)]
    pub async fn fresh_cluster_health(&self) -> Arc<ClusterHealth> {
        let called = Instant::now();
        self.cluster_health_unless(|latest| called < latest.begun).await
    }

    /// Checks whether this node should receive requests, within 900 ms.
    ///
    /// # Errors
    /// The reason why it shouldn't, which anybody may see.
    #[doc(hidden)]
    pub async fn check_readiness(&self) -> Result<(), String> {
        let deadline = Instant::now() + READY_TIMEOUT;
        let mut facts = ReadinessInputs {
            group: self.group_status(),
            superseded_by: self.superseded_by(),
            store: self.store_health(),
            unwritable: self.full_members(),
            lacks_bucket_alone: self.lacks_bucket_alone(),
            is_replaced: None,
            read: Ok(()),
        };
        // Use the current leader, since the one in the status is a few ticks old.
        facts.group.leader = self.current_leader();
        if self.is_shutting_down() {
            facts.read = Err("the node is shutting down".to_owned());
        } else if facts.group.leader.is_some() && facts.superseded_by.is_none() {
            let (read, settings, is_replaced, stalled) = futures::join!(
                timeout_at(deadline, self.count(Consistency::Linearizable)),
                timeout_at(deadline, Box::pin(self.until_settings_hold())),
                timeout_at(deadline, self.is_replaced()),
                timeout_at(deadline, self.also_stalled(facts.store))
            );
            facts.read = match read {
                Ok(Ok(_)) if !matches!(settings, Ok(Ok(()))) => {
                    Err("the node hasn't loaded the cluster's denylists or other settings: see `blockraft status`"
                        .to_owned())
                }
                Ok(read) => read.map(drop).map_err(|error| error.to_string()),
                Err(_) => Err(format!("the node isn't up to date, or no leader responded within {READY_TIMEOUT:?}")),
            };
            facts.is_replaced = is_replaced.ok();
            facts.unwritable.extend(stalled.unwrap_or_default());
        }
        facts.check()
    }

    /// If this node's store is stalled, returns all members whose store isn't working. They have to be asked, because
    /// members announce a full disk, but not a stalled one.
    async fn also_stalled(&self, own: StoreHealth) -> Vec<NodeId> {
        if own != StoreHealth::Stalled {
            return Vec::new();
        }
        let is_stalled = |report: &MemberReport| report.health.is_some_and(|it| it.store != StoreHealth::Working);
        let health = self.cluster_health().await;
        let stalled = health.observations.members.iter().filter(|it| it.report.as_ref().is_ok_and(is_stalled));
        stalled.map(|member| member.node).collect()
    }

    async fn cluster_health_unless(&self, is_recent: impl Fn(&ClusterHealth) -> bool) -> Arc<ClusterHealth> {
        // Keep the lock while collecting the reports, so that the node runs only one collection at a time.
        let mut latest = self.shared.cluster_health.lock().await;
        if let Some(health) = latest.as_ref().filter(|health| is_recent(health)) {
            return Arc::clone(health);
        }
        let begun = Instant::now();
        let observations = Box::pin(self.observe()).await;
        let health =
            ClusterHealth { verdict: HealthVerdict::of(&observations), observations, begun, ended: Instant::now() };
        Arc::clone(latest.insert(Arc::new(health)))
    }

    async fn observe(&self) -> ClusterObservations {
        let own = self.shared.identity.node;
        let membership = self.memberships().borrow().membership.clone();
        let others: Vec<NodeId> = membership.members().map(|(node, _)| node).filter(|node| *node != own).collect();
        let mut peers = self.shared.transport.peers();
        peers.retain(|peer| peer.connected.is_some() && others.contains(&peer.node));
        let round_trip = peers.iter().filter_map(|peer| Some(peer.path?.round_trip)).max().unwrap_or_default();
        let time_max = REPORT_TIMEOUT.saturating_add(round_trip.saturating_mul(3)).min(REPORT_TIMEOUT_MAX);

        let (report, mut members) = futures::join!(self.report(), self.ask_peers(&peers, time_max));
        members
            .insert(own, NodeObservation { clock: Some(ClockOffset::ZERO), ..NodeObservation::new(own, Ok(report)) });
        for node in others {
            members.entry(node).or_insert_with(|| NodeObservation::new(node, Err(self.why_silent(node))));
        }
        let mut seen = ClusterObservations { members: members.into_values().collect(), has_read_failed: false };
        if seen.needs_read() {
            seen.has_read_failed = !matches!(timeout(time_max, self.count(Consistency::Linearizable)).await, Ok(Ok(_)));
        }
        seen
    }

    /// Asks `peers` for their health reports, and returns those that arrive within `time_max`.
    async fn ask_peers(&self, peers: &[PeerStatus], time_max: Duration) -> BTreeMap<NodeId, NodeObservation> {
        let transport = &self.shared.transport;
        let (round, mut responses) = self.shared.report_router.begin_round(peers.len());
        let sent = since_1970();
        let deadline = Instant::now() + time_max;
        let mut received = BTreeMap::new();
        let Ok(request) = reports::encode(round, None) else { return received };
        let nodes = peers.iter().map(|peer| peer.node);
        let mut awaited: Vec<NodeId> = nodes.filter(|node| transport.send(*node, request.clone()).is_ok()).collect();
        while !awaited.is_empty()
            && let Ok(Some((node, report))) = timeout_at(deadline, responses.recv()).await
        {
            if awaited.contains(&node) && report.status.node == node {
                awaited.retain(|other| *other != node);
                let clock = ClockOffset::of(&report, sent, since_1970());
                received.insert(node, NodeObservation { clock, ..NodeObservation::new(node, Ok(report)) });
            }
        }
        received
    }

    fn why_silent(&self, node: NodeId) -> MissingReportReason {
        match self.shared.transport.connect_error(node) {
            Some(ConnectFailure::NotAdmitted) => MissingReportReason::NotAdmitted,
            cause => MissingReportReason::Unreachable(cause.map(|cause| cause.to_string())),
        }
    }
}

/// Responds to the other members' requests for this node's health report. Requests that arrive together share a report.
pub(crate) async fn serve_reports(shared: Weak<NodeState>, mut requests: mpsc::Receiver<ReportRequest>) {
    let mut waiting = Vec::new();
    while requests.recv_many(&mut waiting, REQUESTS_MAX).await > 0 {
        let Some(node) = shared.upgrade().map(|shared| Node { shared }) else { return };
        let report = node.report().await;
        for (peer, round) in waiting.drain(..) {
            if let Ok(frame) = reports::encode(round, Some(&report)) {
                let _lost_as_by_a_network = node.shared.transport.send(peer, frame);
            }
        }
    }
}

pub(crate) fn since_1970() -> Duration {
    runtime::wall_clock().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn reserve_of(reserve: blockraft_node_core::payloads::QuorumSafetyMargin) -> QuorumSafetyMargin {
    match reserve {
        blockraft_node_core::payloads::QuorumSafetyMargin::Impossible => QuorumSafetyMargin::Impossible,
        blockraft_node_core::payloads::QuorumSafetyMargin::Enough => QuorumSafetyMargin::Enough,
        blockraft_node_core::payloads::QuorumSafetyMargin::Short { far } => {
            QuorumSafetyMargin::Short { far: far.into_iter().collect() }
        }
    }
}

fn kind_of(membership: &Membership, node: NodeId) -> MemberKind {
    match (membership.voters.contains_key(&node), membership.outgoing.contains_key(&node)) {
        (true, false) if membership.is_joint() => MemberKind::Joining,
        (true, _) => MemberKind::Voter,
        (false, true) => MemberKind::Leaving,
        (false, false) => MemberKind::Learner,
    }
}

const DISK_STALL_TIMEOUT: Duration = Duration::from_millis(500);

/// The largest chunk size into which IPFS tools split a file.
const LARGE_BLOCK_BYTES: u32 = 1 << 20;

const DISK_TIMEOUT: Duration = Duration::from_millis(500);

const SHARED_FOR: Duration = Duration::from_secs(1);

/// The base timeout for the peers' health reports. A member with a stalled disk needs half a second for a report, and
/// may still be building an earlier one.
const REPORT_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The maximum timeout for the peers' health reports. Collecting them and one linearizable read must together fit into
/// Prometheus's default scrape timeout of ten seconds.
const REPORT_TIMEOUT_MAX: Duration = Duration::from_secs(4);

/// The time limit of a readiness check. Supervisors usually give up after a second.
const READY_TIMEOUT: Duration = Duration::from_millis(900);
