//! Effects that accumulate between two calls of `take_ready`.

use alloc::vec::Vec;

use blockraft_types::message::{AppendVerdict, ElectionPhase, RequestVote, RequestVoteReply};
use blockraft_types::{GroupId, LostLogTail, Message, NodeId, PersistBatchNumber, Position};

use crate::alarm::ConsensusAlarm;
use crate::append_range::AppendRange;
use crate::buffer_pool::{TermBufferPool, exchange};
use crate::ready::{
    AcceptedProposal, ConfirmedRead, MembershipChangeResponse, OutgoingMessage, Ready, RefusedProposal, RefusedRead,
};
use crate::sealed::MessageAwaitingPersist;
use crate::snapshot::SnapshotOffer;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Outbox {
    pub(crate) messages: Vec<OutgoingMessage>,
    pub(crate) appends: Vec<AppendRange>,
    pub(crate) accepted: Vec<AcceptedProposal>,
    pub(crate) refused: Vec<RefusedProposal>,
    pub(crate) reads: Vec<ConfirmedRead>,
    pub(crate) refused_reads: Vec<RefusedRead>,
    pub(crate) changes: Vec<MembershipChangeResponse>,
    pub(crate) transfer_aborted: Option<NodeId>,
    pub(crate) snapshot_wanted: Option<SnapshotOffer>,
    pub(crate) snapshot_unneeded: Option<Position>,
    pub(crate) recovered: Option<LostLogTail>,
    pub(crate) alarms: Vec<ConsensusAlarm>,
    pub(crate) term_buffers: TermBufferPool,
    /// Messages that may be sent only once a persist batch is durable. Each stays here until its batch is given to the
    /// driver.
    sealed: Vec<MessageAwaitingPersist>,
}

impl Outbox {
    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        self.messages.push(OutgoingMessage { to, message });
    }

    /// Queues `message` to be sent once persist batch `number` is durable. `issued` is the last batch given to the
    /// driver. Messages for a later batch may wait a long time, so queued messages that the new one supersedes are
    /// dropped.
    pub(crate) fn seal(
        &mut self,
        group: GroupId,
        number: PersistBatchNumber,
        issued: PersistBatchNumber,
        to: NodeId,
        message: Message,
    ) {
        if issued < number {
            self.sealed.retain(|sealed| !supersedes(to, &message, sealed.receiver(), sealed.message()));
        }
        self.sealed.push(MessageAwaitingPersist::new(group, number, to, message));
    }

    /// Whether there is no effect to return to the driver yet. Messages that wait for a persist batch after `issued`
    /// aren't due.
    pub(crate) fn has_nothing_due(&self, issued: PersistBatchNumber) -> bool {
        let Self {
            messages,
            appends,
            accepted,
            refused,
            reads,
            refused_reads,
            changes,
            transfer_aborted,
            snapshot_wanted,
            snapshot_unneeded,
            recovered,
            alarms,
            term_buffers: _,
            sealed,
        } = self;
        messages.is_empty()
            && appends.is_empty()
            && accepted.is_empty()
            && refused.is_empty()
            && reads.is_empty()
            && refused_reads.is_empty()
            && changes.is_empty()
            && transfer_aborted.is_none()
            && snapshot_wanted.is_none()
            && snapshot_unneeded.is_none()
            && recovered.is_none()
            && alarms.is_empty()
            && sealed.iter().all(|sealed| issued < sealed.number())
    }

    /// Moves the effects that are due into `ready`, and takes its emptied buffers for reuse.
    pub(crate) fn hand_out(&mut self, issued: PersistBatchNumber, ready: &mut Ready) {
        exchange(&mut self.messages, &mut ready.messages);
        exchange(&mut self.appends, &mut ready.appends);
        exchange(&mut self.accepted, &mut ready.accepted);
        exchange(&mut self.refused, &mut ready.refused);
        exchange(&mut self.reads, &mut ready.reads);
        exchange(&mut self.refused_reads, &mut ready.refused_reads);
        exchange(&mut self.changes, &mut ready.changes);
        exchange(&mut self.alarms, &mut ready.alarms);
        ready.transfer_aborted = self.transfer_aborted.take();
        ready.snapshot_wanted = self.snapshot_wanted.take();
        ready.snapshot_unneeded = self.snapshot_unneeded.take();
        ready.recovered = self.recovered.take();
        if self.sealed.iter().all(|sealed| sealed.number() <= issued) {
            exchange(&mut self.sealed, &mut ready.sealed);
        } else {
            ready.sealed.clear();
            ready.sealed.extend(self.sealed.extract_if(.., |sealed| sealed.number() <= issued));
        }
    }
}

/// Whether `newer` makes the queued message `older` unnecessary. Wrongly dropping a message costs time but never
/// safety, since networks lose messages too.
fn supersedes(to: NodeId, newer: &Message, older_to: NodeId, older: &Message) -> bool {
    // A message of an older term is obsolete: its receiver would drop it, or soon learn of the newer term. That doesn't
    // apply if `newer` is a pre-vote, whose term no member has entered yet.
    if older.term() < newer.term() && !is_pre_vote(newer) {
        return true;
    }
    if to != older_to {
        return false;
    }
    match (newer, older) {
        (Message::AppendEntriesReply(newer), Message::AppendEntriesReply(older)) => {
            let (
                AppendVerdict::Matched { match_index: newer_match },
                AppendVerdict::Matched { match_index: older_match },
            ) = (newer.verdict, older.verdict)
            else {
                return newer.stream != older.stream;
            };
            newer.stream != older.stream || older_match <= newer_match
        }
        (newer, older) => newer.name() == older.name(),
    }
}

const fn is_pre_vote(message: &Message) -> bool {
    matches!(
        message,
        Message::RequestVote(RequestVote { ballot: ElectionPhase::PreVote, .. })
            | Message::RequestVoteReply(RequestVoteReply { ballot: ElectionPhase::PreVote, .. })
    )
}

#[cfg(test)]
mod tests;
