//! Delays commit notices while entries follow each other closely, so that the next append announces the commit instead.
//!
//! A leader tells idle followers of each commit with a *commit notice*: a heartbeat that repeats the last read round.
//! The notice, its reply and the followers' work delay the response to the client and the client's next put, although
//! the next append includes the commit index too. To Raft, a delayed or dropped notice is just a slow or lost message.
//! If the follower's append gate holds back that append, the next heartbeat announces the commit. Reads depend on the
//! heartbeat of a new read round and perhaps on the notice that follows it, so neither is delayed.

use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_types::message::{Heartbeat, ReadRound};
use blockraft_types::{GroupId, Message, NodeId, Term};

use crate::member::freshness::MonotonicTime;

/// Decides which commit notices (heartbeats that only announce a commit) are delayed. The delay is at most twice
/// [`HOLD`].
#[derive(Debug, Default)]
pub struct CommitNoticePacer {
    peers: BTreeMap<NodeId, PeerNoticeState>,
}

/// A delayed heartbeat that announces a commit to a follower.
#[derive(Clone, Copy, Debug)]
pub struct CommitNotice {
    /// The follower.
    pub to: NodeId,
    /// The group.
    pub group: GroupId,
    /// The message.
    pub heartbeat: Heartbeat,
}

/// Whether an outgoing Raft message is delayed or sent now.
#[derive(Clone, Copy, Debug)]
pub enum CommitNoticeAction {
    /// Don't send the message: the pacer keeps it as a delayed notice. Call [`CommitNoticePacer::take_overdue`] now and
    /// after each [`HOLD`], while any notice is held.
    Held,
    /// Send the enclosed delayed notice, if any, and then the message.
    After(Option<CommitNotice>),
}

#[derive(Debug, Default)]
struct PeerNoticeState {
    /// The term and read round of the last heartbeat for this peer.
    round: Option<(Term, ReadRound)>,
    /// When the last commit notice for this peer was issued; `None` if an append has followed it.
    noticed_at: Option<Duration>,
    /// Whether an append followed the last notice within [`HOLD`].
    appends_follow: bool,
    held: Option<DelayedCommitNotice>,
}

#[derive(Debug)]
struct DelayedCommitNotice {
    notice: CommitNotice,
    /// Whether this commit notice was already being delayed at the previous check for overdue notices.
    is_overdue: bool,
}

impl CommitNoticePacer {
    /// Decides whether an outgoing message is held or sent.
    pub fn pass(
        &mut self,
        MonotonicTime(now): MonotonicTime,
        to: NodeId,
        group: GroupId,
        message: &Message,
    ) -> CommitNoticeAction {
        let peer = self.peers.entry(to).or_default();
        let held = peer.held.take();
        match *message {
            Message::Heartbeat(heartbeat) => {
                let round = Some((heartbeat.term, heartbeat.round));
                if core::mem::replace(&mut peer.round, round) == round {
                    peer.noticed_at = Some(now);
                } else {
                    peer.appends_follow = false;
                }
                if peer.appends_follow {
                    let is_overdue = held.is_some_and(|held| held.is_overdue);
                    peer.held = Some(DelayedCommitNotice { notice: CommitNotice { to, group, heartbeat }, is_overdue });
                    return CommitNoticeAction::Held;
                }
            }
            Message::AppendEntries(_) => {
                if let Some(noticed_at) = peer.noticed_at.take() {
                    peer.appends_follow = now < noticed_at + HOLD;
                }
            }
            _ => return CommitNoticeAction::After(held.map(|held| held.notice)),
        }
        CommitNoticeAction::After(None)
    }

    /// Sends the delayed notices that were already waiting at the previous call. Returns whether any notices are still
    /// waiting.
    pub fn take_overdue(&mut self, mut send: impl FnMut(CommitNotice)) -> bool {
        for peer in self.peers.values_mut() {
            if let Some(held) = peer.held.take_if(|held| core::mem::replace(&mut held.is_overdue, true)) {
                peer.appends_follow = false;
                send(held.notice);
            }
        }
        self.peers.values().any(|peer| peer.held.is_some())
    }
}

/// How long a commit notice waits for the next append. A client in the same data centre sends its next put within this
/// time.
pub const HOLD: Duration = Duration::from_millis(2);
