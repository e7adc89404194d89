//! The messages between members: a struct for each request and each reply.
//!
//! The names are those of the Raft paper's figure 2 and of the thesis. Every reply carries the term and, if needed, the
//! replication stream number or the campaign number of the request, so that the sender of the request can drop outdated
//! replies.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::chain::ChainDigest;
use crate::entry::EntryMetadata;
use crate::position::{LogIndex, Position, Term};

/// Any message between two members of a group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// A (pre-)candidate asks for a vote.
    RequestVote(RequestVote),
    /// The response to [`RequestVote`].
    RequestVoteReply(RequestVoteReply),
    /// A leader sends entries, or probes with none.
    AppendEntries(AppendEntries),
    /// The response to [`AppendEntries`].
    AppendEntriesReply(AppendEntriesReply),
    /// A leader reports that it is alive.
    Heartbeat(Heartbeat),
    /// The response to [`Heartbeat`].
    HeartbeatReply(HeartbeatReply),
    /// A leader asks a caught-up member to campaign at once.
    TimeoutNow(TimeoutNow),
    /// A leader offers a snapshot because it can't send the missing entries any more.
    InstallSnapshot(InstallSnapshot),
    /// The response to [`InstallSnapshot`], once the follower has caught up to the snapshot.
    InstallSnapshotReply(InstallSnapshotReply),
}

/// The phase of an election: pre-vote or real vote (Raft thesis, section 9.6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ElectionPhase {
    /// "Would you vote for me in this term?" Changes no member's term or vote.
    PreVote,
    /// A real vote, at most one per member and term.
    Vote,
}

/// Why a member campaigns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CampaignReason {
    /// The member hasn't heard from a leader for an election timeout. Members that are in contact with a leader refuse
    /// their vote.
    Timeout,
    /// The leader asked for the campaign with [`TimeoutNow`]; members vote even while in contact with the leader.
    Transfer,
}

/// Numbers a candidate's election attempts since it started, so that a late vote can't be counted for a newer attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CampaignId(pub u64);

/// RequestVote (Raft paper, section 5.2), used for both pre-votes and real votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestVote {
    /// The requested term: the candidate's own term, or for a pre-vote the next term.
    pub term: Term,
    /// Whether this asks for a pre-vote or a real vote.
    pub ballot: ElectionPhase,
    /// The number of the candidate's election attempt, which the response repeats.
    pub campaign: CampaignId,
    /// The reason for the campaign.
    pub reason: CampaignReason,
    /// The position of the candidate's last entry.
    pub last: Position,
}

/// The result of a vote request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum VoteVerdict {
    /// The vote is given.
    Granted,
    /// The vote is refused.
    Refused,
}

/// The response to [`RequestVote`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestVoteReply {
    /// The requested term if the vote is granted; otherwise the voter's own term, which may be higher or lower.
    pub term: Term,
    /// Whether the request was for a pre-vote or a real vote.
    pub ballot: ElectionPhase,
    /// The number of the election attempt, copied from the request.
    pub campaign: CampaignId,
    /// Whether the vote is granted.
    pub verdict: VoteVerdict,
}

/// The number of a replication stream from a leader to a follower.
///
/// The leader increments the number when it returns to probing, so that responses to earlier messages can't change the
/// follower's progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReplicationStreamEpoch(pub u64);

/// AppendEntries (Raft paper, section 5.3).
///
/// The bodies of the entries travel separately.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AppendEntries {
    /// The leader's term.
    pub term: Term,
    /// The number of the leader's current replication stream to this follower, which the response repeats.
    pub stream: ReplicationStreamEpoch,
    /// The position of the entry before the first entry in `heads`.
    pub prev: Position,
    /// The chain digest of the entry at `prev`.
    pub prev_chain: ChainDigest,
    /// The metadata of the entries, contiguous from `prev.index + 1`; empty if the message only probes whether the logs
    /// match.
    pub heads: Vec<EntryMetadata>,
    /// The leader's commit index. The follower caps it at the last entry that this message shows to match the leader's
    /// log.
    pub leader_commit: LogIndex,
}

/// Where a follower's log diverges from the leader's (Raft paper, end of section 5.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ConflictHint {
    /// The term of the follower's entry at the probed index; `None` when the follower's log is shorter.
    pub term: Option<Term>,
    /// The first index of `term` in the follower's log, or the index after its last entry.
    pub first_index: LogIndex,
    /// The position of the follower's last entry.
    pub last: Position,
}

/// The result of an [`AppendEntries`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum AppendVerdict {
    /// The follower's log agrees with the leader's up to `match_index`, durably. This also acknowledges all earlier
    /// requests of the same replication stream.
    Matched {
        /// `prev.index` plus the number of entries in the request, never the follower's own last index.
        match_index: LogIndex,
    },
    /// The follower has no entry, or a different entry, at `prev`.
    Conflict {
        /// The `prev.index` of the `AppendEntries` request that the follower refused.
        prev_index: LogIndex,
        /// Helps the leader choose the next index to probe.
        hint: ConflictHint,
    },
}

/// The response to [`AppendEntries`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AppendEntriesReply {
    /// The follower's term; higher than the request's if the request came from a deposed leader.
    pub term: Term,
    /// The replication stream number, copied from the request.
    pub stream: ReplicationStreamEpoch,
    /// Whether the logs match.
    pub verdict: AppendVerdict,
}

/// Numbers the heartbeat rounds with which a leader confirms that it still leads, for linearizable reads (Raft thesis,
/// section 6.4). The numbers apply within one term.
///
/// A response confirms its own round and all earlier rounds, never a later one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReadRound(pub u64);

/// A leader's heartbeat.
///
/// Unlike an AppendEntries it doesn't check that the logs match, so a follower can process it while an earlier append
/// is still waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The leader's term.
    pub term: Term,
    /// The leader's newest round of leadership confirmation for reads, which the response repeats.
    pub round: ReadRound,
    /// The leader's commit index, capped at the follower's match index, so that the follower commits only entries known
    /// to match the leader's.
    pub commit: LogIndex,
    /// The index up to which every member is known to hold the log durably. The log may be compacted up to this index.
    pub held_by_all: LogIndex,
}

/// The response to [`Heartbeat`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HeartbeatReply {
    /// The follower's term.
    pub term: Term,
    /// The round of leadership confirmation, copied from the heartbeat.
    pub round: ReadRound,
    /// The index of an entry that the follower has received, but won't append until the entry's payload is durable on
    /// the follower. The leader must not send the entry again.
    pub waiting_for: Option<LogIndex>,
    /// The last durable index of the follower's log.
    pub last_durable: LogIndex,
}

/// A leader asks a caught-up member to campaign at once (thesis 3.10).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TimeoutNow {
    /// The leader's term.
    pub term: Term,
    /// The leader's last position: a receiver with a shorter durable log doesn't campaign.
    pub last: Position,
}

/// InstallSnapshot (Raft paper, section 7), except that the message only offers a snapshot and contains no data.
///
/// The state is far too large for a message, so the follower fetches it separately and responds once it is durable.
/// Until then, the leader repeats the offer with every heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct InstallSnapshot {
    /// The leader's term.
    pub term: Term,
    /// The number of the leader's current replication stream to this follower, which the response repeats.
    pub stream: ReplicationStreamEpoch,
    /// The newest entry that the leader can no longer send from its log. The entry is committed; a snapshot at this or
    /// any later entry is sufficient.
    pub least: Position,
    /// The chain digest of the entry at `least`.
    pub least_chain: ChainDigest,
}

/// The response to [`InstallSnapshot`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct InstallSnapshotReply {
    /// The follower's term; higher than the request's if the request came from a deposed leader.
    pub term: Term,
    /// The replication stream number, copied from the request.
    pub stream: ReplicationStreamEpoch,
    /// The last committed entry covered durably by the follower's snapshot and log.
    pub last: Position,
}

impl Message {
    /// The sender's term in the message.
    #[must_use]
    pub const fn term(&self) -> Term {
        match self {
            Self::RequestVote(message) => message.term,
            Self::RequestVoteReply(message) => message.term,
            Self::AppendEntries(message) => message.term,
            Self::AppendEntriesReply(message) => message.term,
            Self::Heartbeat(message) => message.term,
            Self::HeartbeatReply(message) => message.term,
            Self::TimeoutNow(message) => message.term,
            Self::InstallSnapshot(message) => message.term,
            Self::InstallSnapshotReply(message) => message.term,
        }
    }

    /// The name of the message type, as in the Raft paper, for traces.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::RequestVote(_) => "RequestVote",
            Self::RequestVoteReply(_) => "RequestVoteReply",
            Self::AppendEntries(_) => "AppendEntries",
            Self::AppendEntriesReply(_) => "AppendEntriesReply",
            Self::Heartbeat(_) => "Heartbeat",
            Self::HeartbeatReply(_) => "HeartbeatReply",
            Self::TimeoutNow(_) => "TimeoutNow",
            Self::InstallSnapshot(_) => "InstallSnapshot",
            Self::InstallSnapshotReply(_) => "InstallSnapshotReply",
        }
    }
}
