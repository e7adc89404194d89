//! The blocks that this node wants from one peer.

use core::convert::Infallible;
use core::time::Duration;
use std::collections::HashMap;
use std::sync::Arc;

use blockraft_blocks::{Block, Cid, Multihash};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, oneshot};
use tokio::time::sleep;

use crate::bitswap::message::WantlistEntry;

#[derive(Debug, Default)]
pub(crate) struct OutgoingWants {
    state: Mutex<WantsState>,
    /// Notified when [`changes`](Self::changes) has wants or cancels to send.
    pub(crate) changed: Notify,
}

#[derive(Debug, Default)]
struct WantsState {
    waiters: HashMap<Multihash, Vec<WantWaiter>>,
    /// The blocks whose want or cancel is yet to be sent, in order. A want is sent if the block has waiters at that
    /// moment, and otherwise a cancel.
    unsent: Vec<Cid>,
    /// Whether the peer may have lost the wants that this node sent it, so that they must be sent again.
    is_lost: bool,
    next_id: u64,
    /// The highest id among the waiters that have received their block.
    delivered_id: u64,
    /// The number of wantlist entries sent so far, from which the next entry's priority is derived.
    sent: u32,
}

#[derive(Debug)]
struct WantWaiter {
    id: u64,
    cid: Cid,
    wanted: WantType,
    reply: oneshot::Sender<WantReply>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WantType {
    Presence,
    Block,
}

#[derive(Clone, Debug)]
pub(crate) enum WantReply {
    /// The block itself. A peer also sends this in response to a want-have if the block is small.
    Block(ReceivedBlock),
    Have,
    DontHave,
}

/// A received block that has been hashed, with the permit for the memory that it occupies.
#[derive(Clone, Debug)]
pub(crate) struct ReceivedBlock {
    pub(crate) block: Block,
    pub(crate) permit: Option<Arc<OwnedSemaphorePermit>>,
}

/// A want that is waiting for its reply. Dropping the guard before the reply arrives cancels the want.
pub(crate) struct PendingWantGuard<'a> {
    wants: &'a OutgoingWants,
    cid: Cid,
    id: u64,
}

impl OutgoingWants {
    /// Queues a want for `cid`. Returns a guard that cancels it, and a receiver for the reply, which fails if the want
    /// can't be sent.
    pub(crate) fn add(&self, cid: &Cid, wanted: WantType) -> (PendingWantGuard<'_>, oneshot::Receiver<WantReply>) {
        let (reply, replied) = oneshot::channel();
        let mut state = self.state.lock();
        state.next_id += 1;
        let id = state.next_id;
        if let Some(name) = cid.multihash() {
            state.waiters.entry(*name).or_default().push(WantWaiter { id, cid: cid.clone(), wanted, reply });
            state.unsent.push(cid.clone());
        }
        self.changed.notify_one();
        (PendingWantGuard { wants: self, cid: cid.clone(), id }, replied)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.state.lock().waiters.is_empty()
    }

    /// Passes a received block to the tasks that wait for it. Returns `false` if there are none.
    pub(crate) fn deliver(&self, received: ReceivedBlock) -> bool {
        let mut state = self.state.lock();
        let waiters = state.waiters.remove(received.block.multihash());
        state.delivered_id = waiters.iter().flatten().map(|waiter| waiter.id).fold(state.delivered_id, u64::max);
        drop(state);
        let is_wanted = waiters.is_some();
        waiters.into_iter().flatten().for_each(|waiter| drop(waiter.reply.send(WantReply::Block(received.clone()))));
        is_wanted
    }

    /// Handles a HAVE or a DONT_HAVE from the peer.
    pub(crate) fn tell(&self, cid: &Cid, is_absent: bool) {
        let mut state = self.state.lock();
        let Some((name, waiters)) = cid.multihash().and_then(|name| state.waiters.remove_entry(name)) else { return };
        let (told, rest): (Vec<_>, Vec<_>) =
            waiters.into_iter().partition(|waiter| is_absent || waiter.wanted == WantType::Presence);
        let reply = if is_absent { WantReply::DontHave } else { WantReply::Have };
        told.into_iter().for_each(|waiter| drop(waiter.reply.send(reply.clone())));
        if !rest.is_empty() {
            state.waiters.insert(name, rest);
        } else if is_absent {
            // Send a cancel, because Kubo keeps a want after responding with DONT_HAVE, and drops new wants once it has
            // 1,024.
            state.unsent.push(cid.clone());
            self.changed.notify_one();
        }
    }

    /// Sends all wants again, since they or their responses may have been lost with a broken connection.
    pub(crate) fn repeat(&self) {
        self.state.lock().is_lost = true;
        self.changed.notify_one();
    }

    /// Drops all pending wants, so that their receivers fail.
    pub(crate) fn fail(&self) {
        let mut state = self.state.lock();
        (state.waiters, state.unsent) = Default::default();
    }

    /// Takes the wantlist entries that are due to be sent. Later entries get lower priorities, since Kubo serves the
    /// highest priority first.
    pub(crate) fn changes(&self) -> Vec<WantlistEntry> {
        let mut state = self.state.lock();
        let mut unsent = core::mem::take(&mut state.unsent);
        if core::mem::take(&mut state.is_lost) {
            unsent.retain(|cid| cid.multihash().is_some_and(|name| !state.waiters.contains_key(name)));
            unsent.extend(state.waiters.values().filter_map(|waiters| Some(waiters.first()?.cid.clone())));
        }
        let first = state.sent;
        state.sent = first.wrapping_add(unsent.len() as u32); // the limits on concurrent wants keep the length small
        let entry = |(number, cid): (u32, Cid)| {
            let priority = i32::MAX - (first.wrapping_add(number) % (1 << 30)).cast_signed();
            let waiters = cid.multihash().and_then(|name| state.waiters.get(name));
            let wants_presence =
                waiters.is_some_and(|all| all.iter().all(|waiter| waiter.wanted == WantType::Presence));
            let cancels = waiters.is_none();
            let wants_absence = waiters.is_some();
            WantlistEntry { cid: cid.to_bytes().into(), priority, cancels, wants_presence, wants_absence }
        };
        (0..).zip(unsent).map(entry).collect()
    }
}

impl PendingWantGuard<'_> {
    /// Resends this want whenever the peer has responded to much later ones but not to this one. Kubo forgets a want
    /// whose response it couldn't send, and the silence timeout doesn't catch that while the peer serves other fetches.
    pub(crate) async fn remind(&self) -> Infallible {
        loop {
            sleep(REMINDER_PERIOD).await;
            let newest = self.wants.state.lock().next_id;
            while self.wants.state.lock().delivered_id <= newest {
                sleep(REMINDER_PERIOD).await;
            }
            self.wants.state.lock().unsent.push(self.cid.clone());
            self.wants.changed.notify_one();
        }
    }
}

impl Drop for PendingWantGuard<'_> {
    fn drop(&mut self) {
        let mut state = self.wants.state.lock();
        let Some(name) = self.cid.multihash() else { return };
        let Some(waiters) = state.waiters.get_mut(name) else { return };
        waiters.retain(|waiter| waiter.id != self.id);
        if waiters.is_empty() {
            state.waiters.remove(name);
            state.unsent.push(self.cid.clone());
            self.wants.changed.notify_one();
        }
    }
}

const REMINDER_PERIOD: Duration = Duration::from_secs(15);
