//! Raises the group's versions during a rolling upgrade, and refuses commands that need a higher one.
//!
//! A member raises the version when the connected processes of all members report a higher one, after a read index has
//! confirmed its membership. An older program that is added at that moment stops with `Unsupported` as soon as it
//! learns of the version.

use core::time::Duration;

use blockraft_types::NodeId;
use tokio::time::{Instant, sleep, timeout};
use tracing::info;

use crate::announcement::VersionAnnouncement;
use crate::app::App;
use crate::error::{Error, ErrorKind, unavailable};
use crate::health::PeerHealth;
use crate::node::RaftNode;
use crate::running_member::{RETRY_PAUSE, RunningMember};
use crate::versions::Version;

impl<A: App> RaftNode<A> {
    /// The highest [`App::app_version`] that all members, including learners, have run at the same time.
    ///
    /// A new group begins with the lowest version of its first members.
    /// Commands up to this [version](App::command_version) are accepted, and older programs can no longer be members.
    /// The result is 0 before this member has a group, and after it has stopped.
    #[must_use]
    #[doc(alias = "cluster_version")]
    pub fn group_version(&self) -> u32 {
        self.if_running().map_or(0, |running| running.health.versions.group())
    }
}

impl<A: App> RunningMember<A> {
    /// Succeeds once the group has reached application version `version`. Fails at once if a member is known to run an
    /// older one, and otherwise waits briefly for the members' reports.
    pub(crate) async fn require_version(&self, version: u32) -> Result<(), Error> {
        let versions = &self.health.versions;
        let mut began = None;
        while versions.group() < version {
            let waited = began.get_or_insert_with(Instant::now).elapsed();
            let mut behind = self.peers();
            behind.retain(|peer| running_version(peer).unwrap_or(0) < version);
            let is_certain = versions.own.app < version || behind.iter().any(|peer| running_version(peer).is_some());
            let is_late = REPORT_TIME.min(self.request_timeout / 2) <= waited && self.role().leader.is_some();
            if is_certain || is_late && !behind.is_empty() {
                let own =
                    (versions.own.app < version).then(|| format!("this member runs version {}", versions.own.app));
                let members = own.into_iter().chain(behind.iter().map(obstacle)).collect::<Vec<_>>().join(", ");
                return Err(ErrorKind::Unsupported.saying(format_args!(
                    "the command needs application version {version} on all members, but {members}: upgrade and start \
                     these members, or remove them"
                )));
            }
            if waited >= self.request_timeout {
                return Err(unavailable());
            }
            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// Keeps the group version up to date. Returns only if this program is too old for the group.
    pub(crate) async fn keep_group_version(&self) -> Error {
        let versions = &self.health.versions;
        let mut retry_at = None;
        loop {
            let newest = match versions.newest() {
                Ok(newest) => newest,
                Err(outdated) => return outdated,
            };
            if newest.exceeds(versions.in_effect()) || retry_at.is_some_and(|at| at <= Instant::now()) {
                retry_at = versions.adopt(newest).await.map(|pause| Instant::now() + pause);
                info!(version = newest.app, protocol = versions.protocol(), "reached_group_version");
                self.health.news.notify_one();
            }
            if newest == versions.own || !self.common_version().exceeds(newest) {
                let _reported_or_due = timeout(CHECK_INTERVAL, versions.reported.notified()).await;
                continue;
            }
            let heard_more = async {
                while versions.newest().is_ok_and(|heard| heard == newest) {
                    versions.reported.notified().await;
                }
            };
            // Catch up before raising the group version: a stale membership may omit a new member that runs an older
            // version.
            tokio::select! {
                biased;
                () = heard_more => {}
                () = self.catch_up() => versions.hear(self.common_version()),
            }
        }
    }

    /// Returns the highest application and protocol versions that all members currently support. A disconnected member
    /// is assumed to have the lowest.
    pub(crate) fn common_version(&self) -> Version {
        let of_peer = |peer: &PeerHealth| {
            let app = running_version(peer)?;
            let protocol = self.health.table.lock().contacts.get(&peer.id)?.report.as_ref()?.protocol;
            Some(Version { app, protocol })
        };
        let versions = self.peers().into_iter().map(|peer| of_peer(&peer).unwrap_or(Version::FIRST));
        versions.fold(self.health.versions.own, Version::lowest)
    }

    /// Fails if the joining member `node` is too old: its `protocol` version is below the group's, or below the one
    /// that the group is about to reach.
    pub(crate) fn require_protocol(&self, node: NodeId, protocol: u32) -> Result<(), Error> {
        if self.health.versions.has_passed(protocol) || self.common_version().protocol > protocol {
            return Err(ErrorKind::Unsupported.saying(format_args!(
                "member {node} runs an older release of blockraft, with protocol version {protocol}, and couldn't read this \
                 group's log: upgrade it to the release that the other members run"
            )));
        }
        Ok(())
    }

    pub(crate) fn announcement(&self) -> VersionAnnouncement {
        VersionAnnouncement::new(self.health.versions.own, self.health.versions.in_effect())
    }
}

/// The application version that `peer` runs now. A member that is down may come back with an older program, so its last
/// report doesn't count.
fn running_version(peer: &PeerHealth) -> Option<u32> {
    peer.app_version.filter(|_| peer.connected)
}

fn obstacle(peer: &PeerHealth) -> String {
    if peer.connected {
        format!("member {} runs version {}", peer.id, peer.app_version.unwrap_or(0))
    } else {
        format!("member {} {}", peer.id, peer.unreachable_phrase())
    }
}

/// The maximum time that a command waits for members that have just started to report their versions and types.
pub(crate) const REPORT_TIME: Duration = Duration::from_secs(2);

/// How often the members' versions are checked. Polling is needed because a member's removal may raise the group
/// version without any status message.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(500);
