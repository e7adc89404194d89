//! Records in the catalog which references a member serves as websites (`http_sites`), so that those references keep
//! their content pinned.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_catalog::Label;
use blockraft_http::VirtualHosts;
use blockraft_node::Node;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::debug;

/// Records this member's sites periodically and whenever `hosts` changes, until the sender of `hosts` is dropped.
pub(super) async fn keep_sites(node: Node, mut hosts: watch::Receiver<Arc<VirtualHosts>>) {
    loop {
        let sites: BTreeSet<Label> =
            hosts.borrow_and_update().sites().filter_map(|(_, name)| Label::new(name).ok()).collect();
        // The pause before a retry if recording the sites fails. A member without sites only cleans up old records, so
        // it waits the full period.
        let mut rest = if sites.is_empty() { PERIOD } else { FAILURE_REST };
        match Box::pin(node.serve_sites(&sites)).await {
            Ok(()) => rest = PERIOD,
            Err(error) => debug!(%error, "sites_not_recorded"),
        }
        if let Ok(Err(_)) = timeout(rest, hosts.changed()).await {
            return;
        }
    }
}

/// How often the sites are recorded again: the member may have acted on an outdated catalog, and other members may have
/// left.
const PERIOD: Duration = Duration::from_secs(60);

const FAILURE_REST: Duration = Duration::from_millis(500);
