//! Takes the place of the node's introductions.
//!
//! No consensus message passes between this node and a peer until the peer has told its high-water mark of this node. A
//! starting node waits a while for the peers' answers.

use blockraft_driver::Event;
use blockraft_exchange::{Input, Named};
use blockraft_member::high_water::HighWaterMark;
use blockraft_transport::Peer;
use blockraft_types::{BootNonce, Message, NodeId, RemoteTicket};
use blockraft_wire::node::{NodeMessage, Recall, RecallReply};

use crate::happening::Frame;
use crate::introductions::{Course, Introductions};
use crate::life::{Death, Life};
use crate::place::{GROUP, incarnation, place_of};
use crate::stage::Stage;

impl Life {
    pub(crate) const fn is_starting(&self) -> bool {
        matches!(self.introductions.course, Course::Starting { .. })
    }

    /// Counts down the wait of a starting node.
    pub(crate) fn wait_for_others(&mut self, stage: &mut Stage, count: u64) {
        let Course::Starting { ticks, .. } = &mut self.introductions.course else { return };
        *ticks = ticks.saturating_sub(count);
        if *ticks == 0 || self.introductions.recollection.is_complete() {
            return self.take_part(stage);
        }
        let awaited: Vec<NodeId> = self.introductions.recollection.awaited().collect();
        awaited.into_iter().for_each(|peer| self.ask(stage, peer));
    }

    fn take_part(&mut self, stage: &mut Stage) {
        let course = core::mem::replace(&mut self.introductions.course, Course::TakingPart);
        let Course::Starting { connected, lost, .. } = course else { return };
        self.introductions.recollection.take_part();
        for peer in connected {
            self.event(stage, Event::PeerConnected(peer));
        }
        for Named { name, length } in lost {
            self.gate(stage, Input::Repair { name, length });
        }
    }

    pub(crate) fn connected(&mut self, stage: &mut Stage, peer: NodeId) {
        match &mut self.introductions.course {
            Course::Starting { connected, .. } => {
                connected.insert(peer);
            }
            Course::TakingPart => self.event(stage, Event::PeerConnected(peer)),
        }
        self.may_talk(stage, peer);
    }

    pub(crate) fn disconnected(&mut self, stage: &mut Stage, peer: NodeId) {
        match &mut self.introductions.course {
            Course::Starting { connected, .. } => drop(connected.remove(&peer)),
            Course::TakingPart => self.event(stage, Event::PeerDisconnected(peer)),
        }
    }

    /// Whether consensus messages may pass; otherwise asks the peer for its high-water mark of this node.
    pub(crate) fn may_talk(&self, stage: &mut Stage, peer: NodeId) -> bool {
        let has_answered = self.introductions.recollection.has_answered(peer);
        if !has_answered {
            self.ask(stage, peer);
        }
        has_answered
    }

    fn ask(&self, stage: &mut Stage, peer: NodeId) {
        let question = Recall { group: GROUP, ticket: self.recall_ticket() };
        self.send(stage, peer, Frame::Node(NodeMessage::Recall(question)));
    }

    /// Raises the high-water mark of the sender of a consensus message.
    pub(crate) fn heard(&mut self, stage: &mut Stage, from: NodeId, message: &Message) {
        let Introductions { high_water, members, .. } = &mut self.introductions;
        let peer = peer(from);
        high_water.heard(self.identity.node, peer, message, members);
        if members.incarnation(from) == Some(peer.incarnation) {
            stage.testimony.heard(self.place, place_of(from), HighWaterMark::shown(from, message, self.identity.node));
        }
    }

    /// The high-water mark of `node` in this node's memory.
    pub(crate) fn remembers(&self, node: NodeId) -> HighWaterMark {
        self.introductions.high_water.recall(peer(node))
    }

    /// Answers a peer's question for its own high-water mark.
    pub(crate) fn recall(&self, stage: &mut Stage, to: NodeId, question: Recall) {
        let HighWaterMark { term, voted_for, index } = self.remembers(to);
        let reply = RecallReply { group: GROUP, ticket: question.ticket, term, voted_for, index };
        self.send(stage, to, Frame::Node(NodeMessage::RecallReply(reply)));
    }

    /// Takes a peer's answer; fails if the answer proves a rollback of this node's disks.
    pub(crate) fn told(&mut self, stage: &mut Stage, by: NodeId, reply: RecallReply) -> Result<(), Death> {
        if reply.ticket != self.recall_ticket() {
            return Ok(());
        }
        let RecallReply { term, voted_for, index, .. } = reply;
        self.introductions
            .recollection
            .answer(by, HighWaterMark { term, voted_for, index })
            .map_err(Death::BehindItsPast)?;
        if self.is_starting() && self.introductions.recollection.is_complete() {
            self.take_part(stage);
        }
        Ok(())
    }

    const fn recall_ticket(&self) -> RemoteTicket {
        RemoteTicket { incarnation: self.identity.incarnation, boot: self.identity.boot, counter: 0 }
    }
}

/// A node as named by a transport; the boot nonce doesn't matter here.
fn peer(node: NodeId) -> Peer {
    Peer { node, incarnation: incarnation(place_of(node)), boot: BootNonce(0) }
}
