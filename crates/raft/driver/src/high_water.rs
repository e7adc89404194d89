//! High-water marks: the highest term, vote and index that a node has seen of each other member.
//!
//! A node whose data directory is a copy, or whose disk was rolled back, can't know which votes and acknowledged
//! entries are missing. The peers of the node can. A starting node therefore [asks](crate::rollback_check) each peer
//! before any other exchange of messages, and doesn't participate if its disks are behind those marks.
//!
//! A mark contains only state that was certainly durable at the peer: a term from a message of the peer, and the vote
//! and the acknowledged entries in the same term. On a disk, terms only grow. Within a term the vote never changes, and
//! acknowledged entries are never dropped. A mark therefore needs no state from earlier terms.
//!
//! A leader acknowledges nothing. Its entries and its commit index prove nothing either, since followers may write and
//! commit entries before the leader's disk has them. Its mark is therefore the index up to which, according to its
//! heartbeats, all members have stored the log. Those entries are committed, so never dropped, and they are durable at
//! the leader: a leader, voter or not, raises the index no further than its own disk, and an index from an earlier term
//! lies within the log that became durable with the leader's vote for itself.
//!
//! The marks take a few bytes per member. The code that runs the node must save them for the next run of the process;
//! changes after the last [write](crate::high_water_format) are lost with the process.

use std::collections::BTreeMap;

use blockraft_log::LogState;
use blockraft_transport::Peer;
use blockraft_types::message::{AppendVerdict, ElectionPhase, VoteVerdict};
use blockraft_types::{HardState, Incarnation, LogIndex, Membership, Message, NodeId, Term};

/// The durable progress of a member. A restart below the mark reveals that its disk was rolled back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HighWaterMark {
    /// The highest term that the member made durable.
    pub term: Term,
    /// The member's vote in that term, as far as known.
    pub voted_for: Option<NodeId>,
    /// A log index that the member has made durable: the end of its log if the mark was read from its own disk, or else
    /// the last entry known to be durable there in `term`.
    pub index: LogIndex,
}

/// The high-water marks that this node remembers for the other members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HighWaterMarks {
    pub(crate) seen: BTreeMap<NodeId, (Incarnation, HighWaterMark)>,
}

impl HighWaterMark {
    /// Returns the high-water mark of a disk with this term and vote, and a log that ends at `last`.
    #[must_use]
    pub const fn of_disk(HardState { term, voted_for }: HardState, last: LogIndex) -> Self {
        Self { term, voted_for, index: last }
    }

    /// Returns the high-water mark of a node that starts with `log`.
    ///
    /// If the log has recorded a lost tail, and the node is still in the term of the loss, the mark's index is
    /// `u64::MAX`. A peer that remembers a longer log then doesn't count as proof of a rollback: consensus can handle a
    /// lost tail while the term is known. Entries acknowledged in a later term are all present.
    #[must_use]
    pub fn of_log(log: &LogState) -> Self {
        let lost = log.lost_tail.filter(|lost| log.hard_state.term <= lost.term);
        let last = lost.map_or(log.last.position.index, |_| LogIndex(u64::MAX));
        Self::of_disk(log.hard_state, last)
    }

    /// Returns the state that `sender` must have made durable before sending `message` to `receiver`; the default mark
    /// if the message proves nothing.
    #[must_use]
    pub fn shown(sender: NodeId, message: &Message, receiver: NodeId) -> Self {
        let past = Self { term: message.term(), ..Self::default() };
        match message {
            Message::RequestVote(request) => match request.ballot {
                // A pre-vote request or grant contains a future term, so it proves nothing about the sender's disk.
                ElectionPhase::PreVote => Self::default(),
                ElectionPhase::Vote => Self { voted_for: Some(sender), ..past },
            },
            Message::RequestVoteReply(reply) => match (reply.verdict, reply.ballot) {
                (VoteVerdict::Granted, ElectionPhase::PreVote) => Self::default(),
                (VoteVerdict::Granted, ElectionPhase::Vote) => Self { voted_for: Some(receiver), ..past },
                (VoteVerdict::Refused, _) => past,
            },
            Message::AppendEntriesReply(reply) => match reply.verdict {
                AppendVerdict::Matched { match_index } => Self { index: match_index, ..past },
                AppendVerdict::Conflict { .. } => past,
            },
            Message::InstallSnapshotReply(reply) => Self { index: reply.last.index, ..past },
            Message::Heartbeat(heartbeat) => Self { index: heartbeat.held_by_all, ..past },
            Message::AppendEntries(_)
            | Message::HeartbeatReply(_)
            | Message::TimeoutNow(_)
            | Message::InstallSnapshot(_) => past,
        }
    }

    /// Whether a member with the mark `self` has lost state that `remembered` shows: its term is lower, or in the same
    /// term its log is shorter or its vote differs.
    #[must_use]
    pub fn lacks(&self, remembered: Self) -> bool {
        let other_vote = remembered.voted_for.is_some() && remembered.voted_for != self.voted_for;
        self.term < remembered.term || self.term == remembered.term && (self.index < remembered.index || other_vote)
    }

    /// Raises this mark to include `seen`. A mark from an earlier term is ignored.
    pub fn raise(&mut self, seen: Self) {
        if self.term < seen.term {
            *self = seen;
        }
        if self.term == seen.term {
            self.voted_for = self.voted_for.or(seen.voted_for);
            self.index = self.index.max(seen.index);
        }
    }
}

impl HighWaterMarks {
    /// Updates the high-water mark of `peer` from a message that it sent to this node, `local_id`.
    ///
    /// Messages from non-members are ignored, and marks of removed members are eventually dropped, so that the number
    /// of marks stays limited.
    pub fn heard(&mut self, local_id: NodeId, peer: Peer, message: &Message, members: &Membership) {
        if members.incarnation(peer.node) != Some(peer.incarnation) {
            return;
        }
        let past = HighWaterMark::shown(peer.node, message, local_id);
        match self.seen.get_mut(&peer.node) {
            Some((incarnation, seen)) if *incarnation == peer.incarnation => seen.raise(past),
            _ => {
                self.seen.retain(|node, _| !members.is_removed(*node));
                self.seen.insert(peer.node, (peer.incarnation, past));
            }
        }
    }

    /// Returns the high-water mark remembered for `peer`; the default mark for an unknown peer.
    #[must_use]
    pub fn recall(&self, peer: Peer) -> HighWaterMark {
        let seen = self.seen.get(&peer.node).filter(|(incarnation, _)| *incarnation == peer.incarnation);
        seen.map_or(HighWaterMark::default(), |(_, past)| *past)
    }
}

#[cfg(test)]
mod tests;
