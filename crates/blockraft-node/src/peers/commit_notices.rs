//! Lets the next entry announce a commit, while entries follow each other closely.
//!
//! A leader tells idle followers of each commit with a *commit notice*: a heartbeat that repeats the last round. The
//! notice, its reply and the followers' work delay the client's answer and its next put, although the next entry
//! carries the commit index too. To Raft, a held or dropped notice is a slow or lost message. If the follower's gate holds
//! that entry, the next heartbeat announces the commit. A read depends on a new round and perhaps on the notice after
//! the round, so neither waits.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_driver::outbox::{Dispatch, Outbox};
use blockraft_types::message::{Heartbeat, ReadRound};
use blockraft_types::{GroupId, Message, NodeId, Term};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

/// An outbox that holds commit notices back for up to twice [`HOLD`].
#[derive(Debug)]
pub(crate) struct CommitNotices<O> {
    outbox: O,
    /// Locked while a message is sent, so that a peer's messages keep their order.
    peers: Mutex<BTreeMap<NodeId, Peer>>,
    /// Tells the task of a held notice.
    held: mpsc::Sender<()>,
}

#[derive(Debug, Default)]
struct Peer {
    /// Of the last heartbeat.
    round: Option<(Term, ReadRound)>,
    /// When the last notice was due, unless an append has followed.
    noticed_at: Option<Instant>,
    /// Whether an append followed the last notice within [`HOLD`].
    appends_follow: bool,
    held: Option<Held>,
}

#[derive(Debug)]
struct Held {
    group: GroupId,
    heartbeat: Heartbeat,
    /// Whether the task sends the notice at the end of its present wait.
    is_overdue: bool,
}

impl<O: Outbox> CommitNotices<O> {
    /// Starts a task that ends with the outbox.
    pub(crate) fn start(outbox: O) -> Arc<Self> {
        let (held, mut told) = mpsc::channel(1);
        let notices = Arc::new(Self { outbox, peers: Mutex::default(), held });
        let weak = Arc::downgrade(&notices);
        tokio::spawn(async move {
            while told.recv().await.is_some() {
                while weak.upgrade().is_some_and(|notices| notices.send_overdue()) {
                    sleep(HOLD).await;
                }
            }
        });
        notices
    }

    /// Sends the notices that were held at the last call. Returns whether others remain.
    fn send_overdue(&self) -> bool {
        let mut peers = self.peers.lock();
        for (to, peer) in &mut *peers {
            if let Some(held) = peer.held.take_if(|held| core::mem::replace(&mut held.is_overdue, true)) {
                peer.appends_follow = false;
                self.release(*to, &held);
            }
        }
        peers.values().any(|peer| peer.held.is_some())
    }

    /// If the notice is lost, the next heartbeat announces the commit.
    fn release(&self, to: NodeId, held: &Held) {
        self.outbox.send(to, held.group, Message::Heartbeat(held.heartbeat), Vec::new());
    }
}

impl<O: Outbox> Outbox for CommitNotices<O> {
    fn send(&self, to: NodeId, group: GroupId, message: Message, bodies: Vec<Bytes>) -> Dispatch {
        let mut peers = self.peers.lock();
        let peer = peers.entry(to).or_default();
        match &message {
            Message::Heartbeat(heartbeat) => {
                let round = Some((heartbeat.term, heartbeat.round));
                let is_overdue = peer.held.take().is_some_and(|held| held.is_overdue);
                if core::mem::replace(&mut peer.round, round) != round {
                    peer.appends_follow = false;
                } else {
                    peer.noticed_at = Some(Instant::now());
                    if peer.appends_follow {
                        peer.held = Some(Held { group, heartbeat: *heartbeat, is_overdue });
                        let _or_told_already = self.held.try_send(());
                        return Dispatch::Queued;
                    }
                }
            }
            Message::AppendEntries(_) => {
                peer.held = None;
                if let Some(noticed_at) = peer.noticed_at.take() {
                    peer.appends_follow = noticed_at.elapsed() < HOLD;
                }
            }
            _ => {
                if let Some(held) = peer.held.take() {
                    self.release(to, &held);
                }
            }
        }
        self.outbox.send(to, group, message, bodies)
    }
}

/// A client in the same data centre sends its next put within this time.
const HOLD: Duration = Duration::from_millis(2);

#[cfg(test)]
mod tests;
