//! Dispatches the frames that a running member receives from its peers.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_peers::IncomingPeerWork;
use blockraft_peers::guarded::AdmittedPeersTransport;
use blockraft_transport::{Incoming, Peer};
use blockraft_types::{Membership, NodeId};
use tokio::sync::watch;

use crate::announcement::VersionAnnouncement;
use crate::app::App;
use crate::bootstrap::member_response;
use crate::external::peers::PendingResponses;
use crate::external::responder::PeerResponder;
use crate::message::{ChunkRequest, Message, StatusMessage};
use crate::proposer::propose_forwarded;
use crate::running_member::RunningMember;
use crate::schema::MemberTypeSchema;
use crate::storage::files::FileStore;
use crate::tasks::ScopedTasks;
use crate::transfer::export::SnapshotExport;
use crate::versions::Version;
use crate::writes::WriteQueue;

pub(crate) struct Inbox<A: App> {
    pub(crate) running: Arc<RunningMember<A>>,
    pub(crate) writes: Arc<WriteQueue<A::Reply>>,
    pub(crate) files: Arc<dyn FileStore>,
    pub(crate) genesis: Membership,
    pub(crate) schema: Arc<MemberTypeSchema>,
    pub(crate) tasks: ScopedTasks,
    /// The snapshot transfers that this member is sending, at most one per receiver. Each channel passes on the
    /// receiver's chunk requests.
    pub(crate) exports: BTreeMap<NodeId, watch::Sender<ChunkRequest>>,
    pub(crate) responder: PeerResponder,
    pub(crate) repairs: Arc<PendingResponses>,
}

impl<A: App> Inbox<A> {
    /// Reads the control lane until the transport is closed.
    pub(crate) async fn run(mut self, transport: Arc<AdmittedPeersTransport>) {
        while let Some(incoming) = transport.next().await {
            let sender = if let Incoming::Message { from, .. } = &incoming { Some(from.node) } else { None };
            match sender {
                Some(sender) => self.running.health.heard(sender),
                None => self.running.health.news.notify_one(),
            }
            let work = self.running.requests.take(incoming, |_, _, _| {});
            if let (Some(sender), Some(IncomingPeerWork::Serve(_) | IncomingPeerWork::Forward(_))) = (sender, &work) {
                self.running.outbox.asked_by(sender);
            }
            match work {
                Some(IncomingPeerWork::Serve(serve)) => self.tasks.spawn(serve),
                Some(IncomingPeerWork::Forward(forwarded)) => {
                    let running = Arc::clone(&self.running);
                    self.tasks.spawn(async move {
                        let result = propose_forwarded(&running, forwarded.term, forwarded.commands.clone()).await;
                        forwarded.respond(result);
                    });
                }
                Some(IncomingPeerWork::Other { from, frame }) => {
                    if let Some((message, announced)) = Message::decode_announced(frame) {
                        self.take(
                            from,
                            message,
                            announced.filter(|_| self.running.health.versions.own.announces()).as_ref(),
                        );
                    }
                }
                None => {}
            }
            // Yield regularly, so that a flood of frames doesn't starve the Raft driver.
            tokio::task::coop::consume_budget().await;
        }
    }

    fn take(&mut self, from: Peer, message: Message, announced: Option<&VersionAnnouncement>) {
        let protocol = VersionAnnouncement::protocol_of(announced);
        match message {
            Message::Inquiry { round } => self.respond(from, round, protocol),
            Message::Waiting { app_version } => self.note_newcomer(from, Version { app: app_version, protocol }),
            // Ignore a snapshot request from a member whose protocol version is older than the group's. It was
            // downgraded, and a snapshot would let it skip the log entries that it can't read.
            Message::Fetch(_) | Message::FetchList(_) if self.running.health.versions.has_passed(protocol) => {}
            Message::Fetch(fetch) => self.export(from.node, fetch, false),
            Message::FetchList(fetch) => self.export(from.node, fetch, true),
            Message::SnapshotTypes(types) => self.schema.receive(types),
            _ if !self.running.is_member(from) => {}
            Message::Status(status) => self.take_status(from, status, announced),
            Message::Types(types) => self.schema.take_member_types(from, types),
            Message::Backlog(report) => self.writes.take_report(from.node, report),
            Message::Store(condition) => self.running.take_store_condition(from, condition),
            Message::Volume { is_full } => self.running.take_volume_report(from.node, is_full),
            Message::AskBlocks { token } => self.running.respond_to_block_query(from, token),
            Message::Blocks { status, answers: in_reply_to } => {
                self.running.take_block_status(from, status, in_reply_to);
            }
            Message::HandOver { to, .. } if self.running.driver.is_unfit_to_lead(to) => {}
            Message::HandOver { term, to } => self.running.requests.hand_over(term, to),
            Message::CompareFingerprints { token } => self.compare(from.node, token),
            Message::Compared { token, progress } => {
                self.running.machine.digests.responses.lock().insert(from.node, (token, progress));
            }
            Message::Repair { token, request } => {
                if let Some(work) = self.responder.take(from.node, token, request) {
                    self.tasks.spawn(work);
                }
            }
            Message::Repairing { token } => self.repairs.deliver(from.node, token, None),
            Message::SetVoters { token, based_on, voters } => {
                if let Some(work) = self.running.serve_voters(from.node, token, voters, based_on) {
                    self.tasks.spawn(work);
                }
            }
            Message::SetVotersResponse { token, refusal } => {
                self.running.requests.take_voters_response(from.node, token, refusal);
            }
            Message::Answer { .. } | Message::Chunk { .. } | Message::Compare { .. } => {}
        }
    }

    fn take_status(&self, from: Peer, status: StatusMessage, announced: Option<&VersionAnnouncement>) {
        self.running.take_status(from, status, announced);
        if !self.schema.members.has_heard(from) {
            let inquiry = Message::Inquiry { round: 0 };
            inquiry.send_with(&self.running.announcement(), from.node, self.running.transport.as_ref());
        }
    }

    fn respond(&self, requester: Peer, round: u64, protocol: u32) {
        let response = member_response(requester, &self.genesis, &self.running.driver.memberships().borrow());
        Message::Types(self.schema.types()).send(requester.node, self.running.transport.as_ref());
        let announcement =
            VersionAnnouncement { commands: self.schema.command_shapes(), ..self.running.announcement() };
        Message::Answer { round, answer: response }.send_with(
            &announcement,
            requester.node,
            self.running.transport.as_ref(),
        );
        self.note_newcomer(requester, Version { app: 0, protocol });
    }

    fn note_newcomer(&self, newcomer: Peer, version: Version) {
        let _nobody_is_adding = self.running.newcomers.send((newcomer, version));
    }

    fn compare(&self, requester: NodeId, token: u64) {
        let (progress, work) = self.running.machine.digests.request(requester, token);
        if let Some(work) = work {
            self.tasks.spawn(work);
        }
        Message::Compared { token, progress }.send(requester, self.running.transport.as_ref());
    }

    fn export(&mut self, peer: NodeId, fetch: ChunkRequest, accepts_list: bool) {
        self.exports.retain(|_, requests| !requests.is_closed());
        if let Some(requests) = self.exports.get(&peer) {
            requests.send_replace(fetch);
        } else if self.running.membership().incarnation(peer).is_some() {
            let (sender, requests) = watch::channel(fetch);
            let running = Arc::clone(&self.running);
            let files = Arc::clone(&self.files);
            let export =
                SnapshotExport { schema: Arc::clone(&self.schema), running, files, peer, accepts_list, requests };
            self.exports.insert(peer, sender);
            self.tasks.spawn(export.run());
        }
    }
}
