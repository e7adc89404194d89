//! Lets the next entry announce a commit, while entries follow each other closely.
//!
//! A leader tells idle followers of each commit with a *commit notice*: a heartbeat that repeats the last round. The
//! notice, its reply and the followers' work delay the response to the client and the client's next put, although the
//! next entry carries the commit index too. To Raft, a held or dropped notice is a slow or lost message. If the
//! follower's gate holds that entry, the next heartbeat announces the commit. A read depends on a new round and perhaps
//! on the notice after the round, so neither waits.

use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_types::message::{Heartbeat, ReadRound};
use blockraft_types::{GroupId, Message, NodeId, Term};

use crate::member::freshness::MonotonicTime;

/// Decides which notices wait, for up to twice [`HOLD`].
#[derive(Debug, Default)]
pub struct CommitNoticePacer {
    peers: BTreeMap<NodeId, PeerNoticeState>,
}

/// A notice that was held.
#[derive(Clone, Copy, Debug)]
pub struct CommitNotice {
    /// The follower.
    pub to: NodeId,
    /// The group.
    pub group: GroupId,
    /// The message.
    pub heartbeat: Heartbeat,
}

/// What happens to a message.
#[derive(Clone, Copy, Debug)]
pub enum CommitNoticeAction {
    /// The message is held. Call [`CommitNoticePacer::take_overdue`] now and after each [`HOLD`], while any notice is held.
    Held,
    /// Send the notice, if any, and then the message.
    After(Option<CommitNotice>),
}

#[derive(Debug, Default)]
struct PeerNoticeState {
    /// The term and read round of the last heartbeat.
    round: Option<(Term, ReadRound)>,
    /// When the last notice was due, unless an append has followed.
    noticed_at: Option<Duration>,
    /// Whether an append followed the last notice within [`HOLD`].
    appends_follow: bool,
    held: Option<DelayedCommitNotice>,
}

#[derive(Debug)]
struct DelayedCommitNotice {
    notice: CommitNotice,
    /// Whether the notice was already held at the last check for overdue notices.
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

    /// Sends the notices that were already held at the previous call. Returns whether others remain.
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

/// A client in the same data centre sends its next put within this time.
pub const HOLD: Duration = Duration::from_millis(2);
