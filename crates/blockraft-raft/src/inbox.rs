//! Dispatches the frames of a running member's peers.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_peers::Work;
use blockraft_peers::guarded::Guarded;
use blockraft_transport::{Incoming, Peer};
use blockraft_types::{Membership, NodeId};
use tokio::sync::watch;

use crate::app::App;
use crate::formation::answer_of_member;
use crate::message::{Fetch, Message};
use crate::proposer::propose;
use crate::running::Running;
use crate::storage::files::Files;
use crate::tasks::Tasks;
use crate::transfer::export::Export;

pub(crate) struct Inbox<A: App> {
    pub(crate) running: Arc<Running<A>>,
    pub(crate) files: Arc<dyn Files>,
    pub(crate) genesis: Membership,
    pub(crate) tasks: Tasks,
    /// At most one export for each member.
    pub(crate) exports: BTreeMap<NodeId, watch::Sender<Fetch>>,
}

impl<A: App> Inbox<A> {
    /// Reads the control lane until the transport is closed.
    pub(crate) async fn run(mut self, transport: Arc<Guarded>) {
        while let Some(incoming) = transport.next().await {
            let sender = if let Incoming::Message { from, .. } = &incoming { Some(from.node) } else { None };
            let work = self.running.requests.take(incoming, |_, _, _| {});
            if let (Some(sender), Some(_)) = (sender, &work) {
                self.running.outbox.asked_by(sender);
            }
            match work {
                Some(Work::Serve(serve)) => self.tasks.spawn(serve),
                Some(Work::Forward(forwarded)) => {
                    let running = Arc::clone(&self.running);
                    self.tasks.spawn(async move {
                        let result = propose(&running, forwarded.term, forwarded.commands.clone()).await;
                        forwarded.answer(result);
                    });
                }
                Some(Work::Other { from, frame }) => match Message::decode(frame) {
                    Some(Message::Inquiry { round }) => self.answer(from, round),
                    Some(Message::Fetch(fetch)) => self.export(from.node, fetch),
                    Some(Message::Answer { .. } | Message::Chunk { .. }) | None => {}
                },
                None => {}
            }
            // A flood of frames must not keep the driver from its turn.
            tokio::task::coop::consume_budget().await;
        }
    }

    fn answer(&self, asker: Peer, round: u64) {
        let answer = answer_of_member(asker, &self.genesis, &self.running.driver.memberships().borrow());
        Message::Answer { round, answer }.send(asker.node, self.running.transport.as_ref());
        let _nobody_is_adding = self.running.newcomers.send(asker);
    }

    fn export(&mut self, peer: NodeId, fetch: Fetch) {
        self.exports.retain(|_, requests| !requests.is_closed());
        if let Some(requests) = self.exports.get(&peer) {
            requests.send_replace(fetch);
        } else if self.running.membership().incarnation(peer).is_some() {
            let (sender, requests) = watch::channel(fetch);
            let export = Export { running: Arc::clone(&self.running), files: Arc::clone(&self.files), peer, requests };
            self.exports.insert(peer, sender);
            self.tasks.spawn(export.run());
        }
    }
}
