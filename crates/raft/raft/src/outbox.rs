//! An outbox that drops the commit notices for which no caller waits.
//!
//! A leader notifies idle followers of each commit with a heartbeat that repeats the last round. Those notices and
//! their replies are half of the messages of a single writer, although the next entry or heartbeat carries the same
//! commit index. The IPFS node's block store delays notices instead, but here that would delay the replies that a
//! follower computes for its callers.

use std::collections::BTreeMap;

use blockraft_driver::{Outbox, SendOutcome};
use blockraft_peers::RollbackGuardedOutbox;
use blockraft_types::message::ReadRound;
use blockraft_types::{GroupId, Message, NodeId, Term};
use bytes::Bytes;
use parking_lot::Mutex;

#[derive(Debug)]
pub(crate) struct CommitNoticeFilter {
    outbox: RollbackGuardedOutbox,
    followers: Mutex<BTreeMap<NodeId, FollowerNotices>>,
}

#[derive(Debug, Default)]
struct FollowerNotices {
    round: Option<(Term, ReadRound)>,
    /// The number of commit notices that may still be sent to this follower: one per heartbeat round, and more after a
    /// request from it.
    notices: u32,
}

impl CommitNoticeFilter {
    pub(crate) fn new(outbox: RollbackGuardedOutbox) -> Self {
        Self { outbox, followers: Mutex::default() }
    }

    /// Records that `follower` has sent a request, and lets commit notices through to it, since its callers are waiting
    /// for a commit.
    pub(crate) fn asked_by(&self, follower: NodeId) {
        self.followers.lock().entry(follower).and_modify(|follower| follower.notices = NOTICES_PER_REQUEST);
    }
}

impl Outbox for CommitNoticeFilter {
    fn send(&self, to: NodeId, group: GroupId, message: Message, bodies: Vec<Bytes>) -> SendOutcome {
        if let Message::Heartbeat(heartbeat) = &message {
            let mut followers = self.followers.lock();
            let round = (heartbeat.term, heartbeat.round);
            let follower = followers.entry(to).or_default();
            follower.notices = match follower.notices {
                notices if follower.round.replace(round) != Some(round) => notices.max(1),
                0 => return SendOutcome::Dropped,
                notices => notices - 1,
            };
        }
        self.outbox.send(to, group, message, bodies)
    }

    fn body_bytes_max(&self) -> u32 {
        self.outbox.body_bytes_max()
    }
}

/// The maximum number of commit notices that a follower gets after each request. It exceeds the number of batches, from
/// all members, that can commit before the requested one.
const NOTICES_PER_REQUEST: u32 = 64;
