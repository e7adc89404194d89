//! The members of blockraft-core, driven as the crate's page describes.

use std::collections::VecDeque;

use anyhow::{Context, Result, anyhow, ensure};
use blockraft_core::{
    BodySizeAndDigest, Config, Input, Options, PositionWithDigest, ProposalTicket, Raft, Ready, RestoredState,
};
use blockraft_types::{
    ClusterId, EntryKind, EntryMetadata, GroupId, Incarnation, LogIndex, Membership, Message, NodeId, Role,
};
use bytes::Bytes;

use crate::cores::{APPEND_BYTES_MAX, APPENDS_MAX, Count, Members};

pub(crate) struct Ours {
    members: [Member; 3],
    sent: Vec<Envelope>,
    ready: Ready,
}

struct Member {
    raft: Raft,
    /// The compacted end of the log.
    anchor: PositionWithDigest,
    /// The persisted heads after the anchor.
    heads: VecDeque<EntryMetadata>,
    /// The bodies of `heads`, followed by the bodies of entries that the core has taken since.
    bodies: VecDeque<Bytes>,
    count: Count,
    /// Whether the core has had input since it was last asked for work.
    is_told: bool,
}

struct Envelope {
    from: NodeId,
    to: NodeId,
    message: Message,
    bodies: Vec<Bytes>,
}

impl Members for Ours {
    fn start() -> Result<Self> {
        let ids = [1, 2, 3].map(NodeId);
        let membership = Membership::of_voters(ids.map(|id| (id, Incarnation::from_bytes([id.0 as u8; 16]))));
        let options = Options {
            append_entries_max: APPEND_BYTES_MAX / 64,
            append_bytes_max: APPEND_BYTES_MAX,
            inflight_messages_max: APPENDS_MAX,
            ..Options::default()
        };
        let config = Config::new(options)?;
        let member = |id: NodeId| {
            let restored = RestoredState::born(id, ClusterId::from_bytes([7; 16]), GroupId(0), membership.clone());
            let anchor = restored.anchor;
            let raft = Raft::new(config, id.0, restored)?;
            let heads = VecDeque::new();
            let bodies = VecDeque::new();
            Ok::<_, anyhow::Error>(Member { raft, anchor, heads, bodies, count: Count::default(), is_told: false })
        };
        let mut ours = Self {
            members: [member(ids[0])?, member(ids[1])?, member(ids[2])?],
            sent: Vec::new(),
            ready: Ready::default(),
        };
        for _ in 0..ELECTION_ROUNDS_MAX {
            if ours.members[0].raft.role() == Role::Leader {
                // A term begins with a blank entry.
                ours.members[0].bodies.push_back(Bytes::new());
                return Ok(ours);
            }
            ours.members[0].tell(Input::Tick);
            ours.round()?;
        }
        Err(anyhow!("the first member isn't elected"))
    }

    fn propose(&mut self, commands: Vec<Vec<u8>>) -> Result<()> {
        let leader = &mut self.members[0];
        let mut bodies = Vec::with_capacity(commands.len());
        for command in &commands {
            bodies.push(BodySizeAndDigest::of(command).context("a small command")?);
        }
        leader.bodies.extend(commands.into_iter().map(Bytes::from));
        leader.tell(Input::Propose { ticket: ProposalTicket(0), bodies });
        Ok(())
    }

    fn round(&mut self) -> Result<()> {
        for (id, member) in (1..).map(NodeId).zip(&mut self.members) {
            if core::mem::take(&mut member.is_told) {
                member.settle(id, &mut self.ready, &mut self.sent)?;
            }
        }
        for Envelope { from, to, message, bodies } in self.sent.drain(..) {
            self.members[to.0 as usize - 1].receive(from, message, bodies)?;
        }
        Ok(())
    }

    fn applied(&self) -> u64 {
        self.members.iter().map(|member| member.count.0).min().unwrap_or_default()
    }

    fn compact(&mut self) -> Result<()> {
        let through = self.members.iter().map(|member| member.raft.compactable_through()).min().unwrap_or_default();
        for member in &mut self.members {
            let point = member.point(through).context("the applied entry must be in the log")?;
            let dropped = member.offset(through);
            member.heads.drain(..dropped);
            member.bodies.drain(..dropped);
            member.anchor = point;
            member.tell(Input::Compacted(point));
        }
        Ok(())
    }
}

impl Member {
    fn tell(&mut self, input: Input) {
        self.raft.step(input);
        self.is_told = true;
    }

    /// Checks each body against its head, as the driver does.
    fn receive(&mut self, from: NodeId, message: Message, mut bodies: Vec<Bytes>) -> Result<()> {
        if let Message::AppendEntries(append) = &message {
            for (head, body) in append.heads.iter().zip(&bodies) {
                ensure!(BodySizeAndDigest::of(body).is_some_and(|of| of.digest == head.body_digest), "a foreign body");
            }
        }
        self.tell(Input::Message { from, message });
        // The core skips entries that were sent twice.
        let taken = self.offset(self.raft.last().index).saturating_sub(self.bodies.len());
        bodies.drain(..bodies.len().saturating_sub(taken));
        self.bodies.extend(bodies);
        Ok(())
    }

    /// Does all work that the core requests. The disk is as fast as memory: written data is durable.
    fn settle(&mut self, id: NodeId, ready: &mut Ready, sent: &mut Vec<Envelope>) -> Result<()> {
        while self.raft.refill_ready(ready) {
            let envelope = |to, message, bodies| Envelope { from: id, to, message, bodies };
            sent.extend(ready.messages.drain(..).map(|out| envelope(out.to, out.message, Vec::new())));
            let mut receipt = None;
            if let Some(mut persist) = ready.persist.take() {
                ensure!(persist.truncate_from.is_none(), "the only leader replaces no entry");
                self.heads.extend(persist.heads.drain(..));
                self.raft.recycle_heads(persist.heads);
                receipt = Some(persist.ticket.redeem());
            }
            for sealed in ready.sealed.drain(..) {
                let opened = receipt.as_ref().and_then(|receipt| sealed.open(receipt).ok());
                let (to, message) = opened.context("what is sealed comes with its batch")?;
                sent.push(envelope(to, message, Vec::new()));
            }
            for range in ready.appends.drain(..) {
                let prev = self.point(range.prev.index).context("nothing is sent behind a compacted entry")?;
                let first = self.offset(range.prev.index);
                let last = self.offset(range.last);
                let heads = self.heads.range(first..last).cloned().collect();
                let bodies = self.bodies.range(first..last).cloned().collect();
                let (message, append) = range.fill(prev.chain, heads)?;
                sent.push(envelope(range.to, Message::AppendEntries(message), bodies));
                self.raft.step(Input::AppendSent(append));
                self.raft.recycle_range(range);
            }
            if let Some(receipt) = receipt {
                self.raft.step(Input::Persisted(receipt));
            }
            if let Some(committed) = ready.committed {
                let first = self.offset(committed.first.previous());
                let last = self.offset(committed.last.index);
                let entries = self.heads.range(first..last).zip(self.bodies.range(first..last));
                for (_, body) in entries.filter(|(head, _)| head.kind == EntryKind::Command) {
                    self.count.apply(body)?;
                }
                self.raft.step(Input::Applied { index: committed.last.index });
            }
        }
        Ok(())
    }

    /// The number of entries in the log up to `index`.
    fn offset(&self, index: LogIndex) -> usize {
        index.since(self.anchor.position.index) as usize
    }

    fn point(&self, index: LogIndex) -> Option<PositionWithDigest> {
        match self.offset(index).checked_sub(1) {
            None => (index == self.anchor.position.index).then_some(self.anchor),
            Some(at) => {
                self.heads.get(at).map(|head| PositionWithDigest { position: head.position, chain: head.chain })
            }
        }
    }
}

/// Rounds within which a member is elected if no other member gets clock ticks.
const ELECTION_ROUNDS_MAX: u32 = 1_000;
