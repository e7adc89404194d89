//! An outbox that delays commit notices, so that the next entry can [announce the commit](CommitNoticePacer) instead.

use std::sync::Arc;

use blockraft_driver::outbox::{Outbox, SendOutcome};
use blockraft_node_core::member::freshness::MonotonicTime;
use blockraft_node_core::member::pacing::notices::{CommitNotice, CommitNoticeAction, CommitNoticePacer, HOLD};
use blockraft_types::{GroupId, Message, NodeId};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tracing::trace;

use crate::runtime;

/// An outbox that holds commit notices back for up to twice [`HOLD`].
#[derive(Debug)]
pub(crate) struct CommitNotices<O> {
    outbox: O,
    /// Locked while a message is sent, so that a peer's messages keep their order.
    notices: Mutex<CommitNoticePacer>,
    started: Instant,
    /// Wakes the background task when a notice is held back.
    held: mpsc::Sender<()>,
}

impl<O: Outbox> CommitNotices<O> {
    /// Wraps `outbox`, and spawns the task that sends overdue commit notices. The task exits when the result is
    /// dropped.
    pub(crate) fn start(outbox: O) -> Arc<Self> {
        let (held, mut told) = mpsc::channel(1);
        let notices = Arc::new(Self { outbox, notices: Mutex::default(), started: Instant::now(), held });
        let weak = Arc::downgrade(&notices);
        runtime::spawn(async move {
            while told.recv().await.is_some() {
                while weak.upgrade().is_some_and(|notices| notices.send_overdue()) {
                    sleep(HOLD).await;
                }
            }
        });
        notices
    }

    /// Sends the commit notices that have been delayed since before the previous call. Returns whether any delayed
    /// notices remain.
    fn send_overdue(&self) -> bool {
        self.notices.lock().take_overdue(|notice| self.release(notice))
    }

    /// Sends a delayed commit notice. If it is lost, the next heartbeat announces the commit.
    fn release(&self, CommitNotice { to, group, heartbeat }: CommitNotice) {
        self.outbox.send(to, group, Message::Heartbeat(heartbeat), Vec::new());
    }
}

impl<O: Outbox> Outbox for CommitNotices<O> {
    fn send(&self, to: NodeId, group: GroupId, message: Message, bodies: Vec<Bytes>) -> SendOutcome {
        let mut notices = self.notices.lock();
        match notices.pass(MonotonicTime(self.started.elapsed()), to, group, &message) {
            CommitNoticeAction::Held => {
                trace!("held_commit_notice");
                let _or_told_already = self.held.try_send(());
                return SendOutcome::Queued;
            }
            CommitNoticeAction::After(Some(notice)) => self.release(notice),
            CommitNoticeAction::After(None) => {}
        }
        self.outbox.send(to, group, message, bodies)
    }

    fn body_bytes_max(&self) -> u32 {
        self.outbox.body_bytes_max()
    }
}

#[cfg(test)]
mod tests;
