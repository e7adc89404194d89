//! Fences the nodes of a force-recovered cluster once the operator has undone the recovery on the members that it
//! removed.
//!
//! A recovered node refuses the removed members as peers, so it requests their status reports as a native client, which
//! changes nothing on them. Members that were added after the recovery learn the result from the recovered node's
//! report.

use core::time::Duration;
use std::collections::BTreeSet;
use std::path::PathBuf;

use blockraft_client::ClientConfig;
use blockraft_driver::forced_recovery::TERMS_AHEAD;
use blockraft_node::Node;
use blockraft_protocol::client::{InspectionRequest, InspectionResult, MemberReport};
use blockraft_protocol::health::ClusterObservations;
use blockraft_transport::PeerAddress;
use blockraft_transport_quic::{ClientConnection, Credentials};
use blockraft_types::NodeId;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use tracing::error;

use crate::bootstrap::secret::ClusterSecret;
use crate::bootstrap::volume::MemberVolume;
use crate::certificates::{ADMIN_DIR, CaDirectory};
use crate::data_dir::NodeFile;
use crate::history::former_members;
use crate::{address_file, stored_fence};

/// Detects that the forced recovery which created this node's cluster has been undone, by asking the former members.
pub(crate) struct UndoneRecoveryDetector {
    pub(crate) node: Node,
    pub(crate) files: ConnectionFiles,
}

/// Where to find the addresses and credentials for contacting former members. The files are reread for each check,
/// since certificates get renewed.
#[derive(Clone)]
pub(crate) struct ConnectionFiles {
    pub(crate) data_dir: PathBuf,
    pub(crate) identity: NodeFile,
    /// The directory with the CA, if the node has one.
    pub(crate) authority: Option<PathBuf>,
}

impl UndoneRecoveryDetector {
    /// Asks the members that this node's forced recovery removed whether it has been undone, and fences the node if so.
    /// Call this before the node serves clients.
    pub(crate) async fn check_at_start(&self) {
        if self.may_be_undone() {
            let addresses = |files: &ConnectionFiles| former_members::read(&files.data_dir).into_values().collect();
            let reporter = timeout(START_TIMEOUT, self.ask_former_members(addresses)).await;
            self.fence(reporter.ok().flatten()).await;
        }
    }

    /// Keeps checking whether the recovery has been undone: asks the former members while any of them dials this node,
    /// and the current members periodically. Never returns.
    pub(crate) async fn run(self) {
        let mut members_asked = Instant::now();
        loop {
            sleep(CHECK_INTERVAL).await;
            if self.may_be_undone() && !self.node.removal_fence().refused_peers().is_empty() {
                self.fence(self.ask_former_members(ConnectionFiles::known_addresses).await).await;
            }
            if self.may_be_undone() && members_asked.elapsed() >= MEMBERS_INTERVAL {
                members_asked = Instant::now();
                let reporter = self.node.cluster_health().await.observations.replaced_by();
                self.fence(reporter).await;
            }
        }
    }

    /// Whether the node isn't fenced yet, and its term shows a past forced recovery. Nothing else reaches a term of
    /// `TERMS_AHEAD`.
    fn may_be_undone(&self) -> bool {
        self.node.superseded_by().is_none() && self.node.status().term().0 >= TERMS_AHEAD
    }

    async fn fence(&self, reporter: Option<NodeId>) {
        if let Some(by) = reporter {
            stored_fence::raise(&self.node, by).await;
            error!(peer = by.0, "fenced_as_undone_recovery");
        }
    }

    /// Asks the nodes at `addresses`, and returns the first to report that the forced recovery which created this
    /// cluster has been undone.
    async fn ask_former_members(&self, addresses: fn(&ConnectionFiles) -> Vec<PeerAddress>) -> Option<NodeId> {
        let files = self.files.clone();
        let membership = self.node.memberships().borrow().membership.clone();
        let read = move || {
            let current = address_file::of_members(&files.data_dir, &files.identity, &membership);
            let mut seen: BTreeSet<String> = current.values().map(ToString::to_string).collect();
            let mut addresses = addresses(&files);
            addresses.retain(|address| seen.insert(address.to_string()));
            files.credentials().map(|credentials| (addresses, credentials))
        };
        let (addresses, credentials) = spawn_blocking(read).await.ok()??;
        let own = Box::pin(self.node.report()).await;
        let mut asking = FuturesUnordered::new();
        for address in &addresses {
            asking.push(timeout(REPORT_TIMEOUT, self.report_at(address, &credentials)));
        }
        while let Some(response) = asking.next().await {
            if let Some(other) = response.ok().flatten()
                && supersedes(&other, &own)
            {
                return Some(other.status.node);
            }
        }
        None
    }

    async fn report_at(&self, address: &PeerAddress, credentials: &Credentials) -> Option<MemberReport> {
        let cluster = self.files.identity.cluster;
        let (head, tail) = InspectionRequest::Report.encode().ok()?.into_parts();
        let connection = ClientConnection::connect(address, credentials, cluster).await.ok()?;
        let response = connection.request(head, tail).await;
        connection.close().await;
        let (head, tail) = response.ok()?;
        let InspectionResult::Report(report) = InspectionResult::decode_parts(head, tail).ok()? else { return None };
        (report.status.cluster == cluster).then_some(*report)
    }
}

/// Whether a `former` member has undone the recovery that created the cluster of `own`, and knows a leader.
///
/// One old member without a quorum must not stop the only cluster that works.
fn supersedes(former: &MemberReport, own: &MemberReport) -> bool {
    ClusterObservations::has_undone(former, own) && former.group().is_some_and(|group| group.leader.is_some())
}

impl ConnectionFiles {
    /// The addresses at which former members may run. Includes the initial and the listed members, because
    /// `former-members.toml` is missing if an older release or another member ran the recovery.
    fn known_addresses(&self) -> Vec<PeerAddress> {
        let first = address_file::of_members(&self.data_dir, &self.identity, &self.identity.genesis());
        let listed = MemberVolume::listed_around(&self.data_dir).unwrap_or_default();
        let listed = listed.into_values().filter_map(|address| address.parse().ok());
        former_members::read(&self.data_dir).into_values().chain(first.into_values()).chain(listed).collect()
    }

    /// Client credentials for asking other nodes. A node's own certificate isn't valid for clients.
    fn credentials(&self) -> Option<Credentials> {
        let authority = self.authority.as_deref().and_then(|dir| CaDirectory::open(dir).ok());
        if let Some(authority) = authority {
            return ClusterSecret::of(authority).admin().ok();
        }
        Some(ClientConfig::load(&self.data_dir.parent()?.join(ADMIN_DIR)).ok()?.credentials)
    }
}

/// The maximum time for which unreachable former members can delay the start of a recovered node.
const START_TIMEOUT: Duration = Duration::from_secs(2);

const REPORT_TIMEOUT: Duration = Duration::from_secs(4);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const MEMBERS_INTERVAL: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use blockraft_protocol::client::{Connection, GroupStatus, MemberKind, MemberReport, MemberStatus, NodeStatus};
    use blockraft_types::{ClusterId, GroupId, Incarnation, LogIndex, NodeId, Position, Role, Term};

    use super::{TERMS_AHEAD, supersedes};

    fn report(node: NodeId, term: Term, voters: &[u64], leader: Option<NodeId>) -> MemberReport {
        let member = |id: &u64| MemberStatus {
            node: NodeId(*id),
            kind: MemberKind::Voter,
            connection: if NodeId(*id) == node { Connection::Itself } else { Connection::Down },
            address: None,
            match_index: None,
            payload_lag_bytes: None,
        };
        let group = GroupStatus {
            group: GroupId(0),
            role: if leader == Some(node) { Role::Leader } else { Role::Follower },
            term,
            leader,
            log_first: LogIndex(1),
            log_last: Position::ZERO,
            lost_tail: None,
            commit_index: LogIndex(0),
            last_applied: Position::ZERO,
            blocks: 0,
            block_bytes: 0,
            reserve: None,
            members: voters.iter().map(member).collect(),
        };
        MemberReport::new(NodeStatus {
            cluster: ClusterId::from_bytes([1; 16]),
            node,
            incarnation: Incarnation::from_bytes([1; 16]),
            release: String::new(),
            uptime_ms: 0,
            groups: vec![group],
        })
    }

    #[test]
    fn only_a_former_member_that_has_undone_the_recovery_and_knows_a_leader_fences() {
        let recovered = report(NodeId(1), Term(TERMS_AHEAD + 3), &[1], Some(NodeId(1)));
        let fences = |leader: Option<NodeId>, undone: &[NodeId]| {
            let mut former = report(NodeId(2), Term(3), &[1, 2, 3], leader);
            former.undone_recoveries = undone.to_vec();
            supersedes(&former, &recovered)
        };
        assert!(fences(Some(NodeId(2)), &[NodeId(1)]));
        assert!(fences(Some(NodeId(3)), &[NodeId(1)]));
        assert!(!fences(None, &[NodeId(1)]));
        assert!(!fences(Some(NodeId(3)), &[]));
    }
}
