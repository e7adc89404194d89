//! Requests the status of every node.

use std::collections::BTreeMap;
use std::time::Duration;

use blockraft_client::condition::is_quorum;
use blockraft_client::status::furthest;
use blockraft_client::{
    BucketPhase, BucketStatus, CatalogAudit, Client, Consistency, GraphError, NodeStatus, PutTimes,
};
use blockraft_server::cluster_settings::{differences, is_pin_expiry_paused};
use blockraft_types::NodeId;
use blockraft_wire::client::Connection;
use futures::future::join_all;
use tokio::time::timeout;

use crate::connection::ConnectionArguments;
use crate::exit::Failure;

pub(crate) use blockraft_client::condition::{Asked, Healths, group, healths, leads, of_leader, of_node};

/// The status of the bucket, from the nodes that know of one.
pub(crate) type Buckets = BTreeMap<NodeId, BucketStatus>;

/// The answers of all nodes to one round of requests.
#[derive(Debug, Default)]
pub(crate) struct Heard {
    pub(crate) nodes: Vec<Asked>,
    /// The number of days until the certificate of each answering node ends.
    pub(crate) certificate_days: BTreeMap<NodeId, i64>,
    /// The times of the stages of puts, as far as reported.
    pub(crate) put_times: BTreeMap<NodeId, PutTimes>,
    pub(crate) healths: Healths,
    pub(crate) buckets: Buckets,
    /// The settings in which members differ, as sentences.
    pub(crate) differences: Vec<String>,
    pub(crate) is_expiry_paused: bool,
    pub(crate) audits: BTreeMap<NodeId, CatalogAudit>,
    /// Too few voters responded to make a quorum, and a linearizable read failed too.
    pub(crate) is_quorum_lost: bool,
}

pub(crate) async fn ask(connection: &ConnectionArguments) -> Result<Heard, Failure> {
    let client = connection.connect().await?;
    let nodes = client.status_all().await;
    let days = |node| Some((node, client.certificate_of(node)?.days_left()));
    let certificate_days = nodes.iter().filter_map(|(member, _)| days(member.node)).collect();
    let answered = nodes.iter().filter(|(_, status)| status.is_ok()).map(|(member, _)| member.node);
    let asked = &client;
    let asking = answered.map(|node| async move { (node, asked.put_times_of(node).await) });
    let times = join_all(asking).await.into_iter();
    let put_times = times.filter_map(|(node, times)| Some((node, times.ok()??))).collect();
    let (healths, buckets) = tokio::join!(healths(&client, &nodes), buckets(&client, &nodes));
    let audits = audits(&client, &nodes).await;
    let (compared, paused) = tokio::join!(
        timeout(COMPARISON_TIME_MAX, differences(&client, &nodes)),
        timeout(COMPARISON_TIME_MAX, is_pin_expiry_paused(&client))
    );
    let is_expiry_paused = matches!(paused, Ok(Ok(true)));
    let differences = match compared {
        Ok(Ok(differences)) => differences,
        // Members without references have recorded nothing.
        Ok(Err(GraphError::TooOld { .. } | GraphError::MemberTooOld { .. })) => Vec::new(),
        Ok(Err(_)) | Err(_) => vec!["the members' settings weren't compared: ask again".to_owned()],
    };
    let is_quorum_lost = is_quorum_lost(&client, &nodes).await;
    client.close().await;
    Ok(Heard {
        nodes,
        certificate_days,
        put_times,
        healths,
        buckets,
        differences,
        is_expiry_paused,
        audits,
        is_quorum_lost,
    })
}

/// Silent members may be down, or only out of this client's reach. The others take seconds to notice; a read tells.
async fn is_quorum_lost(client: &Client, nodes: &[Asked]) -> bool {
    let Some(view) = furthest(nodes).and_then(group).filter(|view| view.leader.is_some()) else { return false };
    !is_quorum(view, |node| of_node(nodes, node).is_some())
        && !matches!(timeout(PROBE_TIMEOUT, client.list(None, 1, Consistency::Linearizable)).await, Ok(Ok(_)))
}

pub(crate) async fn buckets(client: &Client, nodes: &[Asked]) -> Buckets {
    let answered = nodes.iter().filter(|(_, status)| status.is_ok()).map(|(member, _)| member.node);
    let told = join_all(answered.map(|node| async move { Some((node, client.bucket_status_of(node).await.ok()?)) }));
    told.await.into_iter().flatten().filter(|(_, status)| status.phase != BucketPhase::None).collect()
}

/// The latest comparison of the catalogs, from the nodes that tell it.
pub(crate) async fn audits(client: &Client, nodes: &[Asked]) -> BTreeMap<NodeId, CatalogAudit> {
    let answered = nodes.iter().filter(|(_, status)| status.is_ok()).map(|(member, _)| member.node);
    let told = join_all(answered.map(|node| async move { Some((node, client.catalog_audit_of(node).await.ok()?)) }));
    told.await.into_iter().flatten().collect()
}

/// The bucket in the view of the node that is furthest ahead.
pub(crate) fn newest_bucket<'a>(nodes: &[Asked], buckets: &'a Buckets) -> Option<&'a BucketStatus> {
    buckets.get(&furthest(nodes)?.node)
}

/// Pairs of nodes that both answer, although the first has no connection to the second.
///
/// Nodes that started recently are left out.
pub(super) fn cut_off(nodes: &[Asked]) -> Vec<(NodeId, NodeId)> {
    let settled = nodes.iter().filter_map(|(_, status)| status.as_ref().ok());
    let settled: Vec<&NodeStatus> = settled.filter(|status| CONNECTED_WITHIN_MS <= status.uptime_ms).collect();
    let answers = |node: NodeId| settled.iter().any(|other| other.node == node);
    let down = |status: &&NodeStatus| {
        let members = group(status).map(|group| group.members.as_slice()).unwrap_or_default();
        let down = members.iter().filter(|member| member.connection == Connection::Down && answers(member.node));
        down.map(|member| (status.node, member.node)).collect::<Vec<_>>()
    };
    settled.iter().flat_map(down).collect()
}

/// How long after its start a node has connected to all reachable members.
const CONNECTED_WITHIN_MS: u64 = 30_000;

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

const COMPARISON_TIME_MAX: Duration = Duration::from_secs(5);
