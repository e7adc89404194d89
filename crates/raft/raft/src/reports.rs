//! Sends this member's [`StatusMessage`] to its peers twice a second, and derives their health from their status
//! messages.

use core::convert::Infallible;
use core::time::Duration;
use std::io;

use blockraft_peers::MemberOutages;
use blockraft_transport::{Peer, Transport};
use blockraft_types::{LogIndex, NodeId};
use tokio::time::{Instant, timeout};
use tracing::warn;

use crate::announcement::VersionAnnouncement;
use crate::app::App;
use crate::error::Error;
use crate::external::peers::{BoxFuture, TypeErasedMember};
use crate::health::{PeerContact, PeerHealth, PeerReport};
use crate::message::{Message, StatusMessage, TransferFailure};
use crate::running_member::RunningMember;
use crate::versions::Version;

impl<A: App> TypeErasedMember for RunningMember<A> {
    fn transport(&self) -> &dyn Transport {
        self.transport.as_ref()
    }

    fn request_timeout(&self) -> Duration {
        self.request_timeout
    }

    fn connected(&self) -> Vec<NodeId> {
        self.peers().into_iter().filter(|peer| peer.connected).map(|peer| peer.id).collect()
    }

    fn others(&self) -> Vec<NodeId> {
        self.membership().members().map(|(id, _)| id).filter(|id| *id != self.driver.node()).collect()
    }

    fn has_recognised_peer(&self) -> bool {
        Self::has_recognised_peer(self)
    }

    fn caught_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.catch_up())
    }

    fn save_state(&self) -> io::Result<bool> {
        let Some(flusher) = self.machine.flusher.upgrade() else { return Ok(false) };
        Ok(self.save(&flusher)?.is_some())
    }

    fn announce(&self, is_urgent: bool) {
        self.state.wake_waiters();
        if is_urgent {
            self.health.news.notify_one();
        }
    }
}

impl<A: App> RunningMember<A> {
    /// Sends status messages to the peers, and maintains the group version. Returns only if this member's version is
    /// too old for the group.
    pub(crate) async fn monitor(&self) -> Error {
        tokio::select! {
            biased;
            outdated = self.keep_group_version() => outdated,
            never = self.keep_reporting() => match never {},
        }
    }

    pub(crate) fn peers(&self) -> Vec<PeerHealth> {
        let membership = self.membership();
        let links = self.transport.peers();
        let progress = self.driver.status().core.progress;
        let committed = self.committed();
        let stranded = self.driver.status().stranded;
        let describe = |id: NodeId| {
            let snapshot_error = self.transfer_failures(id).first().map(|(at, failure)| failure.describe(*at));
            let link = links.iter().find(|link| link.node == id);
            let process = link.and_then(|link| link.connected);
            let connect_failure = self.transport.connect_error(id).map(|failure| failure.to_string());
            let table = self.health.table.lock();
            let contact = table.contacts.get(&id);
            let last_contact = contact.and_then(|contact| Some(contact.heard?.elapsed()));
            let report = contact.and_then(|contact| contact.report.as_ref());
            let report = report.filter(|report| process.is_none_or(|process| process == report.process));
            let is_silent = last_contact.is_some_and(|silence| silence > SILENCE_MAX);
            let connected = process.is_some() && !is_silent;
            let goal = report.filter(|_| connected).map_or(committed, |report| report.committed);
            let blocks = table.blocks.get(&id).filter(|(from, _)| process.is_none_or(|process| process == *from));
            let last_applied = report.map(|report| report.status.applied);
            PeerHealth {
                id,
                address: link.and_then(|link| link.address.as_ref()).map(ToString::to_string),
                is_voter: membership.is_voter(id),
                connected,
                connect_failure,
                last_contact,
                last_applied,
                lag: last_applied.map(|applied| goal.0.saturating_sub(applied.0)),
                match_index: progress.get(&id).map(|progress| progress.match_index),
                app_version: report.map(|report| report.status.app_version),
                snapshot_error,
                log_error: stranded.get(&id).cloned(),
                blocks: blocks.map(|(_, health)| *health),
            }
        };
        membership.members().map(|(id, _)| id).filter(|id| *id != self.driver.node()).map(describe).collect()
    }

    /// The recent failures of snapshot transfers to `receiver`, each with the member at which it happened.
    pub(crate) fn transfer_failures(&self, receiver: NodeId) -> Vec<(NodeId, TransferFailure)> {
        let table = self.health.table.lock();
        let mut found: Vec<_> = table.failures.values().map(|(_, failure)| (self.driver.node(), failure)).collect();
        for (id, contact) in &table.contacts {
            if let (Some(report), Some(heard)) = (&contact.report, contact.heard)
                && heard.elapsed() < FAILURE_AGE_MAX
            {
                found.extend(report.status.failures.iter().map(|failure| (*id, failure)));
            }
        }
        // Keep only the failures of snapshot transfers to `receiver` that it or the current leader reported: a former
        // leader's failure says nothing about its successor's transfer.
        found.retain(|(at, failure)| {
            failure.receiver == receiver && (*at == receiver || Some(*at) == self.role().leader)
        });
        found.into_iter().map(|(at, failure)| (at, failure.clone())).collect()
    }

    pub(crate) fn take_status(&self, process: Peer, status: StatusMessage, announced: Option<&VersionAnnouncement>) {
        let stated = Version { app: status.group_version, ..Version::FIRST };
        self.health.versions.hear(announced.map_or(stated, |announced| announced.group));
        let protocol = VersionAnnouncement::protocol_of(announced);
        if self.health.versions.has_passed(protocol) && announced.is_none() {
            self.stop_downgraded(process.node);
        }
        let report = Some(PeerReport { process, status, protocol, committed: self.committed() });
        let contact = PeerContact { heard: Some(Instant::now()), report };
        let earlier = self.health.table.lock().contacts.insert(process.node, contact);
        // Send a new peer process this member's status right away, since it dropped those that arrived while it was
        // starting.
        if earlier.and_then(|contact| contact.report).is_none_or(|report| report.process != process) {
            self.health.news.notify_one();
        }
    }

    /// Stops a member that was downgraded to release 0.7.0. That release ignores protocol versions, so it is sent a
    /// group version that no application can have.
    ///
    /// If that member has restarted with a later release meanwhile, it reads the real version from the attached
    /// announcement instead.
    fn stop_downgraded(&self, member: NodeId) {
        warn!(peer = member.0, "stopped_downgraded_member");
        let status = StatusMessage { group_version: u32::MAX, ..self.own_status() };
        Message::Status(status).send_with(&self.announcement(), member, self.transport.as_ref());
    }

    pub(crate) fn committed(&self) -> LogIndex {
        self.driver.status().commit_index().max(self.driver.applied_index())
    }

    async fn keep_reporting(&self) -> Infallible {
        let mut outages = MemberOutages::default();
        loop {
            // Send the status to all connected peers, not only to known members: if this member is new, it may not know
            // the current membership yet.
            let status = Message::Status(self.own_status());
            let announcement = self.announcement();
            let blocks = if self.store.is_some() { self.store_messages(None) } else { Vec::new() };
            for peer in self.transport.peers().into_iter().filter_map(|link| link.connected) {
                blocks.iter().for_each(|message| message.send(peer.node, self.transport.as_ref()));
                status.send_with(&announcement, peer.node, self.transport.as_ref());
            }
            outages.update(self.peers().iter().map(|peer| (peer.id, peer.connected)), self.transport.as_ref());
            let _news_or_due = timeout(STATUS_INTERVAL, self.health.news.notified()).await;
        }
    }

    /// Builds this member's status message. Also drops removed members and old transfer failures from the health table.
    fn own_status(&self) -> StatusMessage {
        let membership = self.membership();
        let applied = self.driver.applied_index();
        let versions = &self.health.versions;
        let mut table = self.health.table.lock();
        table.contacts =
            membership.members().map(|(id, _)| (id, table.contacts.remove(&id).unwrap_or_default())).collect();
        table.blocks.retain(|id, _| membership.incarnation(*id).is_some());
        table.store_conditions.retain(|id, _| membership.incarnation(*id).is_some());
        table.block_requesters.retain(|id, _| membership.incarnation(*id).is_some());
        table.block_responses.retain(|id, _| membership.incarnation(*id).is_some());
        table.failures.retain(|_, (at, _)| at.elapsed() < FAILURE_AGE_MAX);
        let failures = table.failures.values().map(|(_, failure)| failure.clone()).collect();
        StatusMessage { applied, app_version: versions.own.app, group_version: versions.group(), failures }
    }
}

const STATUS_INTERVAL: Duration = Duration::from_millis(500);

/// A peer that is silent for this long counts as disconnected. A transport may take much longer to close the connection
/// of a dead or frozen process.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// A transfer failure is reported for at most this long, since a failed transfer is never retried if another leader
/// takes over.
const FAILURE_AGE_MAX: Duration = Duration::from_secs(300);
