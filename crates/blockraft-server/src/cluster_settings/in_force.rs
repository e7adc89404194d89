//! Waits until the members have loaded a large denylist.

use core::time::Duration;

use blockraft_client::Client;
use blockraft_protocol::client::SettingStatus;
use blockraft_types::NodeId;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use crate::cluster_settings::values::ClusterSettingError;

/// Waits until the members have loaded the denylist `key`. Skips a member that is down or has no quorum: it loads the
/// list when it catches up.
pub(super) async fn until_in_force(client: &Client, key: &str) -> Result<(), ClusterSettingError> {
    let members = client.status_all().await.into_iter().filter(|(_, status)| status.is_ok());
    let nodes: Vec<NodeId> = members.map(|(member, _)| member.node).collect();
    let waits: Vec<_> = nodes.iter().map(|node| problem_of(client, *node, key)).collect();
    let problems: Vec<String> = join_all(waits).await.into_iter().flatten().collect();
    if problems.is_empty() {
        return Ok(());
    }
    Err(ClusterSettingError::NotInForce { key: key.to_owned(), problem: problems.join(", ") })
}

async fn problem_of(client: &Client, node: NodeId, key: &str) -> Option<String> {
    let deadline = Instant::now() + LOAD_TIMEOUT;
    let mut failures = 0;
    while Instant::now() < deadline {
        match client.setting_status_of(node, key).await {
            Ok(SettingStatus::InForce) => return None,
            Ok(SettingStatus::Unusable) => return Some(format!("node {node} can't read it")),
            Ok(SettingStatus::Loading) => failures = 0,
            _ if failures == FAILURES_MAX => return None,
            _ => failures += 1,
        }
        sleep(POLL_INTERVAL).await;
    }
    Some(format!("node {node} is still loading it"))
}

const LOAD_TIMEOUT: Duration = Duration::from_secs(600);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How many consecutive failed status requests are tolerated before a member is skipped as down. A busy member may miss
/// a few.
const FAILURES_MAX: u32 = 3;
