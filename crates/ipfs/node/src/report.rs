//! This node's report for the health verdict, which clients and other members ask for.

use core::time::Duration;
use std::sync::Weak;
use std::time::UNIX_EPOCH;

use blockraft_protocol::client::{
    BucketPhase, Connection, GroupStatus, MemberKind, MemberReport, MemberStatus, NodeStatus, PeerReport, Reserve,
    STATUS_ROWS_MAX,
};
use blockraft_types::{Membership, NodeId};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::node::{Node, Shared};
use crate::peers::reports::{self, REQUESTS_MAX, ReportRequest};
use crate::runtime;

impl Node {
    /// This node's report. Needs no quorum, and waits half a second at most for the disk and the bucket.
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
        // The rules take a peer that the status doesn't list for a removed one, so the status supplies the members.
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
                payload_lag_bytes: status.debts().iter().find(|debt| debt.node == node).map(|debt| debt.bytes),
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

/// Responds to the other members' requests. Requests that arrive together share a report.
pub(crate) async fn serve_reports(shared: Weak<Shared>, mut requests: mpsc::Receiver<ReportRequest>) {
    let mut waiting = Vec::new();
    while 0 < requests.recv_many(&mut waiting, REQUESTS_MAX).await {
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

fn reserve_of(reserve: blockraft_node_core::payloads::Reserve) -> Reserve {
    match reserve {
        blockraft_node_core::payloads::Reserve::Impossible => Reserve::Impossible,
        blockraft_node_core::payloads::Reserve::Enough => Reserve::Enough,
        blockraft_node_core::payloads::Reserve::Short { far } => Reserve::Short { far: far.into_iter().collect() },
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

const DISK_TIMEOUT: Duration = Duration::from_millis(500);
