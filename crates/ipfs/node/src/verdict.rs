//! Collects the facts for the cluster's health verdict and for this node's readiness. `blockraft-health` has the rules.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_node_core::member::consistency::Consistency;
use blockraft_protocol::client::{MemberReport, StoreHealth};
use blockraft_protocol::health::{ClockOffset, NoReport, Observation, Observations, ReadyFacts, Verdict};
use blockraft_transport::{ConnectFailure, PeerStatus};
use blockraft_types::NodeId;
use tokio::time::{Instant, timeout, timeout_at};

use crate::node::Node;
use crate::peers::cluster_health::ClusterHealth;
use crate::peers::reports;
use crate::report::since_1970;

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
        let mut facts = ReadyFacts {
            group: self.group_status(),
            superseded_by: self.superseded_by(),
            store: self.store_health(),
            unwritable: self.full_members(),
            lacks_bucket_alone: self.lacks_bucket_alone(),
            is_replaced: None,
            read: Ok(()),
        };
        // The status is a few ticks old.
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

    /// Members announce a full disk, but not a stalled one. Only a node that is stalled itself needs to ask them.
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
        // Held during the round, so that a node has one round at a time.
        let mut latest = self.shared.cluster_health.lock().await;
        if let Some(health) = latest.as_ref().filter(|health| is_recent(health)) {
            return Arc::clone(health);
        }
        let begun = Instant::now();
        let observations = Box::pin(self.observe()).await;
        let health = ClusterHealth { verdict: Verdict::of(&observations), observations, begun, ended: Instant::now() };
        Arc::clone(latest.insert(Arc::new(health)))
    }

    async fn observe(&self) -> Observations {
        let (own, membership) = (self.shared.identity.node, self.memberships().borrow().membership.clone());
        let others: Vec<NodeId> = membership.members().map(|(node, _)| node).filter(|node| *node != own).collect();
        let mut peers = self.shared.transport.peers();
        peers.retain(|peer| peer.connected.is_some() && others.contains(&peer.node));
        let round_trip = peers.iter().filter_map(|peer| Some(peer.path?.round_trip)).max().unwrap_or_default();
        let time_max = REPORT_TIMEOUT.saturating_add(round_trip.saturating_mul(3)).min(REPORT_TIMEOUT_MAX);

        let (report, mut members) = futures::join!(self.report(), self.ask_peers(&peers, time_max));
        members.insert(own, Observation { clock: Some(ClockOffset::ZERO), ..Observation::new(own, Ok(report)) });
        for node in others {
            members.entry(node).or_insert_with(|| Observation::new(node, Err(self.why_silent(node))));
        }
        let mut seen = Observations { members: members.into_values().collect(), has_read_failed: false };
        if seen.needs_read() {
            seen.has_read_failed = !matches!(timeout(time_max, self.count(Consistency::Linearizable)).await, Ok(Ok(_)));
        }
        seen
    }

    /// The reports that arrive within `time_max`.
    async fn ask_peers(&self, peers: &[PeerStatus], time_max: Duration) -> BTreeMap<NodeId, Observation> {
        let transport = &self.shared.transport;
        let (round, mut responses) = self.shared.report_mail.begin_round(peers.len());
        let (sent, deadline, mut received) = (since_1970(), Instant::now() + time_max, BTreeMap::new());
        let Ok(request) = reports::encode(round, None) else { return received };
        let nodes = peers.iter().map(|peer| peer.node);
        let mut awaited: Vec<NodeId> = nodes.filter(|node| transport.send(*node, request.clone()).is_ok()).collect();
        while !awaited.is_empty()
            && let Ok(Some((node, report))) = timeout_at(deadline, responses.recv()).await
        {
            if awaited.contains(&node) && report.status.node == node {
                awaited.retain(|other| *other != node);
                let clock = ClockOffset::of(&report, sent, since_1970());
                received.insert(node, Observation { clock, ..Observation::new(node, Ok(report)) });
            }
        }
        received
    }

    fn why_silent(&self, node: NodeId) -> NoReport {
        match self.shared.transport.connect_error(node) {
            Some(ConnectFailure::NotAdmitted) => NoReport::NotAdmitted,
            cause => NoReport::Unreachable(cause.map(|cause| cause.to_string())),
        }
    }
}

const SHARED_FOR: Duration = Duration::from_secs(1);

/// A member with a stalled disk needs half a second for a report, and may be building an earlier one.
const REPORT_TIMEOUT: Duration = Duration::from_millis(1_500);

/// A round and a read must fit into Prometheus's default scrape timeout of ten seconds.
const REPORT_TIMEOUT_MAX: Duration = Duration::from_secs(4);

/// Supervisors usually give up after a second.
const READY_TIMEOUT: Duration = Duration::from_millis(900);
