//! The queue of data plane effects, from the consensus loop to the task that performs them.
//!
//! Effects that can share a read, a write, a frame or a transfer wait in one list. The data plane limits their number.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use blockraft_blocks::{Multihash, VouchedBlock};
use blockraft_node_core::member::pacing::rounds::SMALL_BYTES_MAX;
use blockraft_node_core::payloads::ExchangeEffect;
use blockraft_node_core::payloads::effect::WriteSpaceAllowance;
use blockraft_node_core::payloads::message::ExchangeMessage;
use blockraft_node_core::payloads::ticket::{PeerReadId, PutId};
use blockraft_types::{NodeId, RemoteRequestId};
use parking_lot::Mutex;
use tokio::sync::mpsc;

/// The data plane effects that wait to be performed. Each list is in the order in which the data plane produced them.
#[derive(Debug, Default)]
pub(crate) struct QueuedEffects {
    pub(crate) peer_batches: BTreeMap<NodeId, PeerBatch>,
    /// Small blocks to store without using the store's reserved disk space.
    pub(crate) stores: Vec<VouchedBlock>,
    /// Blocks to look up in the store.
    pub(crate) stats: Vec<Multihash>,
    /// Blocks to delete from the store.
    pub(crate) deletes: Vec<Multihash>,
    /// Puts whose payload is now durable on a quorum. The data plane emits no further effect for such a put.
    pub(crate) ready: Vec<PutId>,
    pub(crate) others: Vec<ExchangeEffect<VouchedBlock>>,
}

/// The messages and blocks that are sent to one peer together.
#[derive(Debug, Default)]
pub(crate) struct PeerBatch {
    pub(crate) messages: Vec<ExchangeMessage>,
    /// Small blocks to push to the peer, each with the id of its push.
    pub(crate) pushes: Vec<(RemoteRequestId, VouchedBlock)>,
    pub(crate) serves: Vec<PeerBlockReadJob>,
}

/// A block to read for a peer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PeerBlockReadJob {
    pub(crate) id: PeerReadId,
    /// The id of the peer's fetch request.
    pub(crate) ticket: RemoteRequestId,
    pub(crate) name: Multihash,
}

#[derive(Debug)]
pub(crate) struct EffectSender {
    waiting: Weak<Mutex<QueuedEffects>>,
    added: mpsc::Sender<()>,
    is_holding: bool,
    /// Whether effects were added since the receiver was last woken.
    has_added: bool,
}

#[derive(Debug)]
pub(crate) struct EffectReceiver {
    waiting: Arc<Mutex<QueuedEffects>>,
    added: mpsc::Receiver<()>,
}

/// Creates an empty queue, and returns its sender and receiver.
pub(crate) fn new() -> (EffectSender, EffectReceiver) {
    let waiting = Arc::default();
    let (sender, receiver) = mpsc::channel(1);
    let sender = EffectSender { waiting: Arc::downgrade(&waiting), added: sender, is_holding: false, has_added: false };
    (sender, EffectReceiver { waiting, added: receiver })
}

impl QueuedEffects {
    #[inline]
    fn push(&mut self, effect: ExchangeEffect<VouchedBlock>) {
        match effect {
            ExchangeEffect::Send { to, message } => self.peer_batches.entry(to).or_default().messages.push(message),
            ExchangeEffect::Push { to, ticket, payload } if payload.bytes().len() <= SMALL_BYTES_MAX => {
                self.peer_batches.entry(to).or_default().pushes.push((ticket, payload));
            }
            ExchangeEffect::Store { payload, space: WriteSpaceAllowance::Common, .. }
                if payload.bytes().len() <= SMALL_BYTES_MAX =>
            {
                self.stores.push(payload);
            }
            ExchangeEffect::Serve { to, serve, ticket, name } => {
                self.peer_batches.entry(to).or_default().serves.push(PeerBlockReadJob { id: serve, ticket, name });
            }
            ExchangeEffect::Stat { name } => self.stats.push(name),
            ExchangeEffect::Delete { name } => self.deletes.push(name),
            ExchangeEffect::PutReady { op, .. } => self.ready.push(op),
            other => self.others.push(other),
        }
    }
}

impl EffectSender {
    /// Lets `add` push effects, and then wakes the receiver once. Without a receiver, the effects are dropped.
    pub(crate) fn send<T>(&mut self, add: impl FnOnce(&mut dyn FnMut(ExchangeEffect<VouchedBlock>)) -> T) -> T {
        let waiting = self.waiting.upgrade().unwrap_or_default();
        // Lock the queue once per effect, and not around `add`, so that the receiver's thread never waits for `add`.
        let result = add(&mut |effect| {
            waiting.lock().push(effect);
            self.has_added = true;
        });
        if !self.is_holding {
            self.release();
        }
        result
    }

    /// Defers the wake-ups of [`send`](Self::send) until [`release`](Self::release).
    pub(crate) const fn hold(&mut self) {
        self.is_holding = true;
    }

    /// Wakes the receiver if effects were added.
    pub(crate) fn release(&mut self) {
        self.is_holding = false;
        if core::mem::take(&mut self.has_added) {
            let _or_woken_already = self.added.try_send(());
        }
    }
}

impl EffectReceiver {
    /// Waits for a wake-up, and takes all effects, if any. `None` once the sender is gone and no effect is left.
    pub(crate) async fn take(&mut self) -> Option<QueuedEffects> {
        self.added.recv().await?;
        Some(core::mem::take(&mut self.waiting.lock()))
    }
}

#[cfg(test)]
mod tests;
