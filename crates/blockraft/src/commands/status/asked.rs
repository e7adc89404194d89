//! Requests the status of every node.

use std::collections::BTreeMap;

use blockraft_client::status::furthest;
use blockraft_client::{
    BucketPhase, BucketStatus, Client, InspectError, Member, NodeHealth, NodeStatus, PutTimes, StatusError,
};
use blockraft_types::{NodeId, Role};
use blockraft_wire::client::GroupStatus;
use futures::future::join_all;

use crate::connection::ConnectionArguments;
use crate::exit::Failure;

pub(crate) type Asked = (Member, Result<NodeStatus, StatusError>);

/// The health of the nodes that told their status.
pub(crate) type Healths = BTreeMap<NodeId, Result<NodeHealth, InspectError>>;

/// The status of the bucket, from the nodes that know of one.
pub(crate) type Buckets = BTreeMap<NodeId, BucketStatus>;

/// The answers of all nodes to one round of requests.
#[derive(Debug)]
pub(crate) struct Heard {
    pub(crate) nodes: Vec<Asked>,
    /// The number of days until the certificate of each answering node ends.
    pub(crate) certificate_days: BTreeMap<NodeId, i64>,
    /// The times of the stages of puts, as far as reported.
    pub(crate) put_times: BTreeMap<NodeId, PutTimes>,
    pub(crate) healths: Healths,
    pub(crate) buckets: Buckets,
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
    client.close().await;
    Ok(Heard { nodes, certificate_days, put_times, healths, buckets })
}

pub(crate) async fn healths(client: &Client, nodes: &[Asked]) -> Healths {
    let answered = nodes.iter().filter(|(_, status)| status.is_ok()).map(|(member, _)| member.node);
    join_all(answered.map(|node| async move { (node, client.health_of(node).await) })).await.into_iter().collect()
}

pub(crate) async fn buckets(client: &Client, nodes: &[Asked]) -> Buckets {
    let answered = nodes.iter().filter(|(_, status)| status.is_ok()).map(|(member, _)| member.node);
    let told = join_all(answered.map(|node| async move { Some((node, client.bucket_status_of(node).await.ok()?)) }));
    told.await.into_iter().flatten().filter(|(_, status)| status.phase != BucketPhase::None).collect()
}

/// The bucket in the view of the node that is furthest ahead.
pub(crate) fn newest_bucket<'a>(nodes: &[Asked], buckets: &'a Buckets) -> Option<&'a BucketStatus> {
    buckets.get(&furthest(nodes)?.node)
}

/// The status of one node, if the node answered.
pub(crate) fn of_node(nodes: &[Asked], node: NodeId) -> Option<&GroupStatus> {
    group(nodes.iter().find(|(member, _)| member.node == node)?.1.as_ref().ok()?)
}

pub(crate) fn leads(status: &Result<NodeStatus, StatusError>) -> bool {
    status.as_ref().ok().and_then(group).is_some_and(|group| group.role == Role::Leader)
}

/// The leader's status; if several nodes claim to lead, that of the latest term.
pub(crate) fn of_leader(nodes: &[Asked]) -> Option<&GroupStatus> {
    let leading = nodes.iter().filter(|(_, status)| leads(status));
    leading.filter_map(|(_, status)| group(status.as_ref().ok()?)).max_by_key(|group| group.term)
}

/// The status of the node's group. A node has only one so far.
pub(crate) fn group(status: &NodeStatus) -> Option<&GroupStatus> {
    status.groups.first()
}
