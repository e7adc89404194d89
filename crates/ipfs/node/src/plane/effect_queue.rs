//! The data plane's effects on their way from the consensus loop to the task that performs them.
//!
//! Effects that can share a read, a write, a frame or a transfer wait in one list. The data plane bounds their number.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use blockraft_blocks::{Multihash, VouchedBlock};
use blockraft_node_core::member::pacing::rounds::SMALL_BYTES_MAX;
use blockraft_node_core::payloads::Effect;
use blockraft_node_core::payloads::effect::Space;
use blockraft_node_core::payloads::message::Message;
use blockraft_node_core::payloads::ticket::{PutId, ServeTicket};
use blockraft_types::{NodeId, RemoteTicket};
use parking_lot::Mutex;
use tokio::sync::mpsc;

/// Waiting effects. Each list keeps the data plane's order.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    pub(crate) parcels: BTreeMap<NodeId, Parcel>,
    /// Small blocks to store outside the reserve.
    pub(crate) stores: Vec<VouchedBlock>,
    /// Blocks to look up in the store.
    pub(crate) stats: Vec<Multihash>,
    /// Blocks to delete from the store.
    pub(crate) deletes: Vec<Multihash>,
    /// Puts whose payload is durable on a quorum. Such a put gets no further report.
    pub(crate) ready: Vec<PutId>,
    pub(crate) others: Vec<Effect<VouchedBlock>>,
}

/// What goes to one peer at the same time.
#[derive(Debug, Default)]
pub(crate) struct Parcel {
    pub(crate) messages: Vec<Message>,
    /// Small blocks.
    pub(crate) pushes: Vec<(RemoteTicket, VouchedBlock)>,
    pub(crate) serves: Vec<Serve>,
}

/// A block to read for a peer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Serve {
    pub(crate) id: ServeTicket,
    /// The ticket of the peer's fetch.
    pub(crate) ticket: RemoteTicket,
    pub(crate) name: Multihash,
}

#[derive(Debug)]
pub(crate) struct EffectSender {
    waiting: Weak<Mutex<Effects>>,
    added: mpsc::Sender<()>,
    is_holding: bool,
    /// Whether effects were added since the last wake-up.
    has_added: bool,
}

#[derive(Debug)]
pub(crate) struct EffectReceiver {
    waiting: Arc<Mutex<Effects>>,
    added: mpsc::Receiver<()>,
}

/// Both ends of an empty queue.
pub(crate) fn new() -> (EffectSender, EffectReceiver) {
    let (waiting, (sender, receiver)) = (Arc::default(), mpsc::channel(1));
    let sender = EffectSender { waiting: Arc::downgrade(&waiting), added: sender, is_holding: false, has_added: false };
    (sender, EffectReceiver { waiting, added: receiver })
}

impl Effects {
    #[inline]
    fn push(&mut self, effect: Effect<VouchedBlock>) {
        match effect {
            Effect::Send { to, message } => self.parcels.entry(to).or_default().messages.push(message),
            Effect::Push { to, ticket, payload } if payload.bytes().len() <= SMALL_BYTES_MAX => {
                self.parcels.entry(to).or_default().pushes.push((ticket, payload));
            }
            Effect::Store { payload, space: Space::Common, .. } if payload.bytes().len() <= SMALL_BYTES_MAX => {
                self.stores.push(payload);
            }
            Effect::Serve { to, serve, ticket, name } => {
                self.parcels.entry(to).or_default().serves.push(Serve { id: serve, ticket, name });
            }
            Effect::Stat { name } => self.stats.push(name),
            Effect::Delete { name } => self.deletes.push(name),
            Effect::PutReady { op, .. } => self.ready.push(op),
            other => self.others.push(other),
        }
    }
}

impl EffectSender {
    /// Lets `add` push effects, and then wakes the receiver once. Without a receiver, the effects are dropped.
    pub(crate) fn send<T>(&mut self, add: impl FnOnce(&mut dyn FnMut(Effect<VouchedBlock>)) -> T) -> T {
        let waiting = self.waiting.upgrade().unwrap_or_default();
        // Locked for each effect, so that the receiver's thread never waits for `add`.
        let result = add(&mut |effect| {
            waiting.lock().push(effect);
            self.has_added = true;
        });
        if !self.is_holding {
            self.release();
        }
        result
    }

    /// Puts off the wake-ups of [`send`](Self::send) until [`release`](Self::release).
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
    pub(crate) async fn take(&mut self) -> Option<Effects> {
        self.added.recv().await?;
        Some(core::mem::take(&mut self.waiting.lock()))
    }
}

#[cfg(test)]
mod tests;
