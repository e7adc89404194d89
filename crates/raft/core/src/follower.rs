//! The follower role, which accepts entries from a leader. Learners use it too.

use blockraft_types::message::{
    AppendEntries, AppendEntriesReply, AppendVerdict, CampaignReason, ConflictHint, Heartbeat, HeartbeatReply,
    InstallSnapshot, InstallSnapshotReply, ReplicationStreamEpoch, TimeoutNow,
};
use blockraft_types::{ChainDigest, EntryKind, EntryMetadata, LogIndex, Message, NodeId, Position};

use crate::alarm::ConsensusAlarm;
use crate::election_clock::TickOutcome;
use crate::log_point::PositionWithDigest;
use crate::member::MemberState;
use crate::snapshot::SnapshotOffer;
use crate::transition::RoleTransition;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Follower {
    leader: Option<NodeId>,
    /// The index of the first entry that the driver is delaying until its payload is durable on this node.
    waiting_for: Option<LogIndex>,
    /// The replication stream id from the leader's last snapshot offer, echoed in the response after the snapshot is
    /// installed.
    offered: Option<ReplicationStreamEpoch>,
}

/// How an append's entries merge into the log.
enum AppendMergePlan {
    /// The log already contains all entries of the append.
    Known,
    /// The append's entries from `index` on are new, and replace any entries that the log has from that index on.
    /// `before` is the chain digest of the preceding entry.
    New { index: LogIndex, before: ChainDigest },
}

/// Why an append's entries are rejected.
enum AppendRefusal {
    /// The log doesn't contain the entry that precedes the append. The response tells the leader where to retry.
    Conflict(AppendVerdict),
    /// The append conflicts with a committed entry or a chain digest, which Raft rules out. An alarm is raised, and the
    /// leader gets no response.
    Contradiction,
}

impl Follower {
    pub(crate) const fn of(leader: Option<NodeId>) -> Self {
        Self { leader, waiting_for: None, offered: None }
    }

    pub(crate) const fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    pub(crate) const fn payload_waiting(&mut self, index: Option<LogIndex>) {
        self.waiting_for = index;
    }

    /// Whether this member has heard from a leader within the shortest election timeout: if so, candidates are refused.
    pub(crate) const fn hears_leader(&self, member: &MemberState) -> bool {
        self.leader.is_some() && member.clock.within_minimum()
    }

    pub(crate) fn tick(&mut self, member: &mut MemberState) -> RoleTransition {
        if self.leader.is_none() && member.abstention.take_if(|pledge| pledge.tick()).is_some() {
            member.clock.redraw();
        }
        if member.clock.tick() == TickOutcome::Lasts {
            return RoleTransition::Stay;
        }
        if member.may_campaign() {
            return RoleTransition::PreCampaign;
        }
        self.leader = None;
        member.clock.redraw();
        RoleTransition::Stay
    }

    /// Accepts `from` as the leader of the current term, unless another leader is known.
    pub(crate) fn recognises(&mut self, member: &mut MemberState, from: NodeId) -> bool {
        let known = *self.leader.get_or_insert(from);
        if known != from {
            member.alarm(ConsensusAlarm::TwoLeaders { term: member.term(), known, other: from });
            return false;
        }
        member.heard_leader();
        true
    }

    /// Handles an AppendEntries from the current leader (Raft paper, figure 2).
    pub(crate) fn append(&mut self, member: &mut MemberState, from: NodeId, append: AppendEntries) {
        if !is_well_formed(&append) {
            return member.alarm(ConsensusAlarm::MalformedAppend { from });
        }
        let merge = match match_prev(member, from, &append).and_then(|()| merge(member, from, &append)) {
            Ok(merge) => merge,
            Err(AppendRefusal::Conflict(verdict)) => {
                let reply = AppendEntriesReply { term: member.term(), stream: append.stream, verdict };
                return member.send(from, Message::AppendEntriesReply(reply));
            }
            Err(AppendRefusal::Contradiction) => return,
        };
        let proven = append.prev.index.plus(append.heads.len() as u64);
        if let AppendMergePlan::New { index, before } = merge {
            let new = proven.since(index.previous());
            if member.options().uncommitted_entries_max.max(new) < member.durability.waiting_entries() + new {
                // Backpressure: too many entries are waiting for the disk, so drop the append; the leader will probe
                // again. If no entry is waiting, an append of any size is accepted.
                return;
            }
            if index <= member.log.last_index() {
                member.truncate_from(index, before);
            }
            let mut heads = append.heads;
            heads.drain(..heads.iter().take_while(|head| head.position.index < index).count());
            member.append_all(heads);
        }
        member.proven = member.proven.max(proven);
        // Advance the commit index no further than this append's last entry: later local entries may differ from the
        // leader's.
        let commit = append.leader_commit.min(proven);
        member.commit_to(commit);
        let verdict = AppendVerdict::Matched { match_index: proven };
        let reply = AppendEntriesReply { term: member.term(), stream: append.stream, verdict };
        member.send_when_durable(proven, from, Message::AppendEntriesReply(reply));
    }

    /// Handles a heartbeat from the current leader.
    pub(crate) fn heartbeat(&mut self, member: &mut MemberState, from: NodeId, heartbeat: Heartbeat) {
        let last = member.log.last_index();
        if last < heartbeat.commit {
            member.alarm(ConsensusAlarm::CommitBeyondLog { from, commit: heartbeat.commit, last });
        }
        member.commit_to(heartbeat.commit.min(member.proven).min(last));
        member.held_by_all = member.held_by_all.max(heartbeat.held_by_all.min(member.commit_index()));
        let reply = HeartbeatReply {
            term: member.term(),
            round: heartbeat.round,
            waiting_for: self.waiting_for,
            last_durable: member.durability.kept_index(),
        };
        member.send(from, Message::HeartbeatReply(reply));
    }

    /// Handles a snapshot offer: the leader can't send the entries that this log lacks. Requests the snapshot, unless
    /// the log has caught up meanwhile.
    pub(crate) fn snapshot_offered(&mut self, member: &mut MemberState, from: NodeId, offer: InstallSnapshot) {
        self.offered = Some(offer.stream);
        let least = PositionWithDigest { position: offer.least, chain: offer.least_chain };
        if member.covers(from, least) {
            return self.respond_to_offer(member);
        }
        member.outbox.snapshot_wanted = Some(SnapshotOffer { from, least });
    }

    /// Responds to the leader's last snapshot offer with this member's committed position, once the log is durable up
    /// to there.
    pub(crate) fn respond_to_offer(&self, member: &mut MemberState) {
        let (Some(leader), Some(stream)) = (self.leader, self.offered) else { return };
        let index = member.commit_index();
        let Some(term) = member.log.term_at(index) else { return };
        let reply = InstallSnapshotReply { term: member.term(), stream, last: Position { term, index } };
        member.send_when_durable(index, leader, Message::InstallSnapshotReply(reply));
    }

    /// Handles a leadership transfer to this member (thesis 3.10). A member that isn't caught up and flushed ignores
    /// the request: the leader gives up after an election timeout.
    pub(crate) fn timeout_now(&self, member: &MemberState, from: NodeId, timeout_now: TimeoutNow) -> RoleTransition {
        let last = member.log.last().position;
        let flushed = member.durability.durable_index() == last.index;
        if self.leader == Some(from) && flushed && timeout_now.last <= last && member.may_campaign() {
            return RoleTransition::Campaign { reason: CampaignReason::Transfer };
        }
        RoleTransition::Stay
    }
}

/// Whether a correct leader could have sent this append: its entries are contiguous, their terms never decrease or
/// exceed the leader's, the hash chain is unbroken, and only commands have bodies.
fn is_well_formed(append: &AppendEntries) -> bool {
    let mut previous = append.prev;
    let mut chain = append.prev_chain;
    for head in &append.heads {
        let next = previous.index.0.checked_add(1).map(LogIndex);
        let in_order = Some(head.position.index) == next && previous.term <= head.position.term;
        let bodiless = head.kind == EntryKind::Command || head.body_bytes == 0;
        if !in_order || !bodiless || !head.follows(chain) {
            return false;
        }
        previous = head.position;
        chain = head.chain;
    }
    previous.term <= append.term
}

/// Checks that this log contains the entry that precedes the entries of `append` (Raft paper, section 5.3).
fn match_prev(member: &mut MemberState, from: NodeId, append: &AppendEntries) -> Result<(), AppendRefusal> {
    let prev = append.prev;
    let last = member.log.last().position;
    let conflict = |term, first_index| {
        let hint = ConflictHint { term, first_index, last };
        Err(AppendRefusal::Conflict(AppendVerdict::Conflict { prev_index: prev.index, hint }))
    };
    if last.index < prev.index {
        return conflict(None, last.index.next());
    }
    let Some(ours) = member.log.term_at(prev.index) else {
        // The entry that precedes the append has been compacted from this log. So it is committed, and must match the
        // leader's entry.
        return Ok(());
    };
    if ours != prev.term {
        if prev.index <= member.commit_index() {
            member.alarm(ConsensusAlarm::CommittedConflict { from, index: prev.index, ours, theirs: prev.term });
            return Err(AppendRefusal::Contradiction);
        }
        return conflict(Some(ours), member.log.first_of_run(prev.index).unwrap_or(prev.index));
    }
    same_chain(member, from, prev, append.prev_chain)
}

/// Finds the first entry of `append` that is missing from this log or conflicts with it. An append that merely ends
/// before the log does causes no truncation, since it may be a delayed message.
fn merge(member: &mut MemberState, from: NodeId, append: &AppendEntries) -> Result<AppendMergePlan, AppendRefusal> {
    let mut before = append.prev_chain;
    for EntryMetadata { position, chain, .. } in &append.heads {
        if member.log.last_index() < position.index {
            return Ok(AppendMergePlan::New { index: position.index, before });
        }
        if let Some(ours) = member.log.term_at(position.index) {
            if ours != position.term {
                if position.index <= member.commit_index() {
                    let theirs = position.term;
                    member.alarm(ConsensusAlarm::CommittedConflict { from, index: position.index, ours, theirs });
                    return Err(AppendRefusal::Contradiction);
                }
                return Ok(AppendMergePlan::New { index: position.index, before });
            }
            same_chain(member, from, *position, *chain)?;
        }
        before = *chain;
    }
    Ok(AppendMergePlan::Known)
}

/// Checks Log Matching by digest: fails with an alarm if the local chain digest at `position` is known and differs from
/// the leader's.
fn same_chain(
    member: &mut MemberState,
    from: NodeId,
    position: Position,
    theirs: ChainDigest,
) -> Result<(), AppendRefusal> {
    match member.log.chain_at(position.index) {
        Some(ours) if ours != theirs => {
            member.alarm(ConsensusAlarm::ChainMismatch { from, position, ours, theirs });
            Err(AppendRefusal::Contradiction)
        }
        _ => Ok(()),
    }
}
