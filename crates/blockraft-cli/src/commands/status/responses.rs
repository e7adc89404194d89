//! Requests the status of every node.

use std::collections::BTreeMap;
use std::time::Duration;

use blockraft_client::internal::reports::observe;
pub(crate) use blockraft_client::internal::reports::{QueriedMember, group, leads, of_leader, of_node, reports};
use blockraft_client::status::furthest;
use blockraft_client::{BucketPhase, BucketStatus, Client, PutStageLatencies};
use blockraft_protocol::health::{ClusterObservations, NodeNames};
use blockraft_server::backup::last_backup_lacks_keys;
use blockraft_server::cluster_settings::{differences, is_pin_expiry_paused};
use blockraft_server::internal::recorded_names;
use blockraft_types::NodeId;
use futures::future::join_all;
use tokio::time::timeout;

use crate::connection::ConnectionArguments;
use crate::exit::CommandError;

/// The bucket status that each node reports. Nodes that know of no bucket are omitted.
pub(crate) type BucketStatuses = BTreeMap<NodeId, BucketStatus>;

/// The responses from asking every node for its status once.
#[derive(Debug, Default)]
pub(crate) struct StatusResponses {
    pub(crate) nodes: Vec<QueriedMember>,
    /// The number of days until the certificate of each responding node expires.
    pub(crate) certificate_days: BTreeMap<NodeId, i64>,
    /// The latency of each put stage, for the nodes that report it.
    pub(crate) put_times: BTreeMap<NodeId, PutStageLatencies>,
    pub(crate) seen: ClusterObservations,
    /// One sentence for each setting whose value differs between members.
    pub(crate) differences: Vec<String>,
    pub(crate) is_expiry_paused: bool,
    pub(crate) backup_lacks_keys: bool,
    pub(crate) recorded: NodeNames,
}

pub(crate) async fn ask(connection: &ConnectionArguments) -> Result<StatusResponses, CommandError> {
    let client = connection.connect().await?;
    let mut nodes = client.status_all().await;
    let days = |node| Some((node, client.certificate_of(node)?.days_left()));
    let certificate_days = nodes.iter().filter_map(|(member, _)| days(member.node)).collect();
    let responsive = nodes.iter().filter(|(_, status)| status.is_ok()).map(|(member, _)| member.node);
    let asked = &client;
    let asking = responsive.map(|node| async move { (node, asked.put_times_of(node).await) });
    let times = join_all(asking).await.into_iter();
    let put_times = times.filter_map(|(node, times)| Some((node, times.ok()??))).collect();
    let seen = observe(&client, &nodes).await;
    update_statuses(&mut nodes, &seen);
    let (compared, paused, lacks_keys, recorded) = tokio::join!(
        timeout(COMPARISON_TIME_MAX, differences(&client, &nodes)),
        timeout(COMPARISON_TIME_MAX, is_pin_expiry_paused(&client)),
        timeout(COMPARISON_TIME_MAX, last_backup_lacks_keys(&client)),
        recorded_names(&client)
    );
    let is_expiry_paused = matches!(paused, Ok(Ok(true)));
    let backup_lacks_keys = matches!(lacks_keys, Ok(Ok(true)));
    let differences = match compared {
        Ok(Ok(differences)) => differences,
        Ok(Err(_)) | Err(_) => vec!["the members' settings weren't compared: repeat the command".to_owned()],
    };
    client.close().await;
    Ok(StatusResponses {
        backup_lacks_keys,
        nodes,
        certificate_days,
        put_times,
        seen,
        differences,
        is_expiry_paused,
        recorded,
    })
}

/// Replaces each node's status with the more recent one in its health report, so that the status table agrees with the
/// health verdict.
fn update_statuses(nodes: &mut [QueriedMember], seen: &ClusterObservations) {
    for (member, status) in nodes {
        let earlier = status.as_mut().ok().and_then(|status| status.groups.first_mut());
        let (Some(earlier), Some(later)) = (earlier, seen.report(member.node).and_then(|it| it.group())) else {
            continue;
        };
        let mut later = later.clone();
        // The newer group status comes from a health report, which omits the members' client addresses. Copy them from
        // the earlier status that it replaces.
        for row in &mut later.members {
            row.address = earlier.members.iter().find(|it| it.node == row.node).and_then(|it| it.address);
        }
        *earlier = later;
    }
}

/// Whether any member reports a lost block: one for which it can find no intact copy.
pub(crate) async fn has_lost_blocks(client: &Client) -> bool {
    let seen = reports(client, &client.status_all().await).await;
    seen.members.iter().filter_map(|it| it.report.as_ref().ok()?.health).any(|health| health.unrepairable > 0)
}

pub(crate) async fn buckets(client: &Client, nodes: &[QueriedMember]) -> BucketStatuses {
    let responsive = nodes.iter().filter(|(_, status)| status.is_ok()).map(|(member, _)| member.node);
    let told = join_all(responsive.map(|node| async move { Some((node, client.bucket_status_of(node).await.ok()?)) }));
    told.await.into_iter().flatten().filter(|(_, status)| status.phase != BucketPhase::None).collect()
}

/// The bucket status as reported by the most up-to-date node.
pub(crate) fn newest_bucket<'a>(nodes: &[QueriedMember], buckets: &'a BucketStatuses) -> Option<&'a BucketStatus> {
    buckets.get(&furthest(nodes)?.node)
}

const COMPARISON_TIME_MAX: Duration = Duration::from_secs(5);
