//! Raises the cluster version as soon as all members run a release that has it.

use std::sync::Arc;
use std::time::Duration;

use blockraft_catalog::{ClusterVersion, RequestCommand};
use blockraft_member::write_error::{Obstacle, WriteError};
use blockraft_types::Role;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::peers::releases::Releases;
use crate::runtime;
use crate::write::writer::Writer;

/// Runs until the cluster has the version of this release. Only the leader acts.
pub(crate) async fn finish_upgrade(releases: Arc<Releases>, writer: Writer) {
    let mut next_warning = Instant::now() + FIRST_WARNING;
    loop {
        // A transport doesn't announce a change of a peer's version.
        sleep(LOOK_PERIOD).await;
        if runtime::task_roles(releases.driver.roles()).borrow().role != Role::Leader {
            continue;
        }
        match raise(&releases, &writer, ClusterVersion::NEWEST).await {
            Ok(()) => return info!("all_members_upgraded"),
            Err(WriteError::Stopping) => return,
            Err(WriteError::MemberTooOld { node }) => {
                if next_warning <= Instant::now() {
                    warn!(member = node.0, "upgrade_waits_for_member");
                    next_warning = Instant::now() + WARNING_PERIOD;
                }
                let _tried_again = raise_highest(&releases, &writer, ClusterVersion::Requests).await;
            }
            Err(_) => {}
        }
    }
}

/// Commits the highest version that all members have, if that is at least `least`.
pub(crate) async fn raise_highest(
    releases: &Releases,
    writer: &Writer,
    least: ClusterVersion,
) -> Result<(), WriteError> {
    for version in [ClusterVersion::Denylists, ClusterVersion::Hosting, ClusterVersion::Upkeep] {
        if least < version {
            match raise(releases, writer, version).await {
                Err(WriteError::MemberTooOld { .. }) => {}
                raised => return raised,
            }
        }
    }
    raise(releases, writer, least).await
}

/// Commits at least `version`. This node may have yet to apply the entry.
async fn raise(releases: &Releases, writer: &Writer, version: ClusterVersion) -> Result<(), WriteError> {
    if version <= releases.version() {
        return Ok(());
    }
    if let Some(node) = releases.without(version) {
        return Err(WriteError::MemberTooOld { node });
    }
    let command = if version == ClusterVersion::Requests {
        RequestCommand::Enable
    } else {
        RequestCommand::RaiseVersion(version)
    };
    match writer.run(command).await {
        // The leader doesn't reach all members.
        Err(WriteError::NotProposed { reason: Obstacle::Invalid, leader, .. }) => {
            Err(WriteError::MemberTooOld { node: leader.unwrap_or(releases.node) })
        }
        done => done.map(drop),
    }
}

const LOOK_PERIOD: Duration = Duration::from_millis(250);
const FIRST_WARNING: Duration = Duration::from_secs(60);
const WARNING_PERIOD: Duration = Duration::from_secs(3_600);
