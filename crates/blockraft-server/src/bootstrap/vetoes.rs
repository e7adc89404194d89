//! Evidence that an empty member's cluster already exists, which forbids a bootstrap.
//!
//! The listed members can't supply this evidence if the list is incomplete, or if all their volumes are unmounted.
//!
//! Three checks keep members from bootstrapping the same cluster again:
//!
//! - A member records its cluster on the host. On an empty volume, it can then be admitted, but refuses a bootstrap.
//! - Before a bootstrap, the first member listens for 4.5 seconds for existing members that its list lacks. If one
//!   connects, it refuses a bootstrap, also after a restart.
//! - A cluster that still has its first members watches for a member with an id that it never assigned. A node that
//!   meets one logs `fenced_as_second_cluster`, and refuses writes.

use core::time::Duration;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use blockraft_transport_quic::{ConnectionCloseReason, QuicLimits, QuicTransport};
use tokio::time::{Instant, sleep};

use crate::bootstrap::plan::ClusterPlan;
use crate::durable_file;
use crate::file_access::is_present;

/// Looks for evidence that the cluster already exists. Returns a message that explains why this member must not
/// bootstrap, and what to do. `unfinished` is its unfinished data directory.
pub(crate) fn find(unfinished: &Path, plan: &ClusterPlan) -> Result<Option<String>, anyhow::Error> {
    let exists = |file: &Path| is_present(file).with_context(|| format!("reading {}", file.display()));
    let file = unfinished.join(DIALLED);
    if exists(&file)? {
        return Ok(Some(format!(
            "members of an existing cluster have connected to {}, but aren't listed. Restart with the complete list in \
             --members. To bootstrap a new cluster instead, stop those members permanently, delete {}, and restart",
            plan.address,
            file.display()
        )));
    }
    let Some(file) = host_record(plan) else { return Ok(None) };
    Ok(exists(&file)?.then(|| {
        format!(
            "this host has run a member of the cluster, but the volume is empty. Mount it, and restart. If all volumes \
             are lost, restore a backup. To bootstrap an empty cluster instead, use a new secret, or delete {} and restart",
            file.display()
        )
    }))
}

/// Writes a marker outside the volume which records that this host runs a member, if the plan has a host state
/// directory.
pub(crate) fn record_host(plan: &ClusterPlan) -> Result<(), anyhow::Error> {
    let Some((dir, file)) = plan.host_state.as_ref().zip(host_record(plan)) else { return Ok(()) };
    let write = || {
        if is_present(&file)? {
            return Ok(());
        }
        fs::create_dir_all(dir)?;
        durable_file::replace(&file, b"")
    };
    write().with_context(|| format!("writing {}; the host state needs a writable directory", file.display()))
}

/// The path of the empty marker file which records that this host has run a member of the cluster.
fn host_record(plan: &ClusterPlan) -> Option<PathBuf> {
    Some(plan.host_state.as_ref()?.join(format!("member-of-{}", plan.secret.cluster())))
}

/// Waits to see whether a member of an existing cluster dials `endpoint`, as members keep doing for a peer that they
/// have lost.
///
/// `endpoint` must support no wire version, so that it refuses every dial and counts the refusal. Its node id must not
/// be 0, because dialling members then hang up before a refusal is counted.
pub(crate) async fn is_dialled(endpoint: &QuicTransport) -> bool {
    let deadline = Instant::now() + QuicLimits::default().dial_pause_max + UNANSWERED_DIAL_TAIL;
    // Both refusals prove that the dialler has a certificate of this cluster. `NoCommonVersion` results from a dial for
    // this node id, and `UnexpectedNode` from a dial for another.
    let is_by_member = |refusal: &ConnectionCloseReason| {
        matches!(refusal, ConnectionCloseReason::NoCommonVersion | ConnectionCloseReason::UnexpectedNode)
    };
    while !endpoint.refusals().iter().any(|(refusal, count)| is_by_member(refusal) && *count > 0) {
        if Instant::now() >= deadline {
            return false;
        }
        sleep(POLL_INTERVAL).await;
    }
    true
}

/// Records on disk that [`is_dialled`] has found an existing cluster, since its members may be down at the next start.
pub(crate) fn record_dial(unfinished: &Path) -> Result<(), anyhow::Error> {
    let file = unfinished.join(DIALLED);
    durable_file::replace(&file, b"").with_context(|| format!("writing {}", file.display()))
}

/// An empty file in the unfinished data directory, which records that a member of an existing cluster has dialled.
const DIALLED: &str = "cluster-exists";

/// Extra time to wait for an incoming dial. It covers the gap between a failing dial's last datagram and its timeout,
/// plus a margin for the next handshake.
const UNANSWERED_DIAL_TAIL: Duration = Duration::from_millis(2_500);

const POLL_INTERVAL: Duration = Duration::from_millis(50);
