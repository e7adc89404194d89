//! Avoids sending a forwarded batch back to the member that forwarded it.
//!
//! The sender keeps a batch while it waits for the response. Meanwhile, the leader omits that body from its first
//! append of the entry to the sender. The metadata of such an entry states a length of zero, but keeps the digest, by
//! which the sender finds the body. The driver then verifies the entry like any other.
//!
//! A body is omitted only once, so every retransmission is complete. A sender that no longer has the body turns the
//! append into a probe (an append without entries) for the append's last entry. The sender's core rejects that probe,
//! and the leader resends the entries: at once, or, if it was still probing that member, as it would after a lost
//! append.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_types::frames::raft::RaftMessage;
use blockraft_types::{BodyDigest, EntryKind, EntryMetadata, Message, NodeId};
use bytes::Bytes;
use parking_lot::Mutex;
use tracing::debug;

/// The bodies of pending forwarded batches. They share their memory with the forward requests.
#[derive(Debug, Default)]
pub(crate) struct ForwardedBodies {
    /// The bodies that this member has forwarded, with their digests, keyed by the counter of each request's ticket.
    sent: Mutex<BTreeMap<u64, (BodyDigest, Bytes)>>,
    /// The bodies that other members have forwarded to this one, and that haven't yet been omitted from an append to
    /// their sender.
    received: Mutex<BTreeSet<BodyOrigin>>,
}

/// Identifies a forwarded body by its sender and its address in memory. The log entry shares that memory, unless the
/// entry is read back from disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BodyOrigin {
    sender: NodeId,
    address: usize,
    length: usize,
}

/// While this guard exists, this member can fill in the body of a batch that it forwarded.
#[derive(Debug)]
pub(crate) struct SentBodyGuard<'a> {
    bodies: &'a ForwardedBodies,
    counter: u64,
}

/// While this guard exists, the leader may omit the body from an append to the member that forwarded it.
#[derive(Debug)]
pub(crate) struct ReceivedBodyGuard {
    bodies: Arc<ForwardedBodies>,
    sender: NodeId,
    /// Keeps the body's memory allocated, so that no other body can get the same address.
    body: Bytes,
}

impl ForwardedBodies {
    /// Records the body of a batch that this member is about to forward, so that the leader needn't send it back.
    /// Returns `None` for a body below `OMITTED_BYTES_MIN`.
    pub(crate) fn sent(&self, counter: u64, body: &Bytes) -> Option<SentBodyGuard<'_>> {
        (body.len() >= OMITTED_BYTES_MIN).then(|| {
            let digest = BodyDigest::of(body);
            self.sent.lock().insert(counter, (digest, body.clone()));
            SentBodyGuard { bodies: self, counter }
        })
    }

    /// Records that `sender` has forwarded a batch with this body, so that appends to `sender` can omit it. Returns
    /// `None` for a body below `OMITTED_BYTES_MIN`.
    pub(crate) fn received(self: &Arc<Self>, sender: NodeId, body: &Bytes) -> Option<ReceivedBodyGuard> {
        (body.len() >= OMITTED_BYTES_MIN).then(|| {
            self.received.lock().insert(BodyOrigin::of(sender, body));
            ReceivedBodyGuard { bodies: Arc::clone(self), sender, body: body.clone() }
        })
    }

    /// Removes from `message`, an append for the member `to`, the entry bodies that `to` has forwarded itself and
    /// therefore already has.
    pub(crate) fn omit(&self, to: NodeId, message: &mut RaftMessage) {
        let Message::AppendEntries(append) = &mut message.message else { return };
        for (head, body) in append.heads.iter_mut().zip(&mut message.bodies) {
            let is_forwarded =
                body.len() >= OMITTED_BYTES_MIN && self.received.lock().remove(&BodyOrigin::of(to, body));
            if is_forwarded {
                head.body_bytes = 0;
                body.clear();
            }
        }
    }

    /// Fills in the entry bodies that the leader omitted from an append. If this member no longer has one of them,
    /// turns the append into a probe instead.
    pub(crate) fn fill_in(&self, message: &mut RaftMessage) {
        let Message::AppendEntries(append) = &mut message.message else { return };
        let entries = append.heads.iter_mut().zip(&mut message.bodies);
        let filled = entries.filter(|(head, _)| is_omitted(head)).try_for_each(|(head, body)| {
            *body = self.sent.lock().values().find(|(digest, _)| *digest == head.body_digest)?.1.clone();
            head.body_bytes = body.len().try_into().ok()?;
            Some(())
        });
        if let (None, Some(last)) = (filled, append.heads.last()) {
            debug!(last = last.position.index.0, "missed_forwarded_body");
            append.prev = last.position;
            append.prev_chain = last.chain;
            append.heads.clear();
            message.bodies.clear();
        }
    }
}

fn is_omitted(head: &EntryMetadata) -> bool {
    head.body_bytes == 0 && head.kind == EntryKind::Command && head.body_digest != BodyDigest::of(&[])
}

impl BodyOrigin {
    fn of(sender: NodeId, body: &Bytes) -> Self {
        Self { sender, address: body.as_ptr().addr(), length: body.len() }
    }
}

impl Drop for SentBodyGuard<'_> {
    fn drop(&mut self) {
        self.bodies.sent.lock().remove(&self.counter);
    }
}

impl Drop for ReceivedBodyGuard {
    fn drop(&mut self) {
        self.bodies.received.lock().remove(&BodyOrigin::of(self.sender, &self.body));
    }
}

/// The minimum size of a body that is omitted from an append. A smaller body usually fits in the same packet as its
/// entry's metadata.
const OMITTED_BYTES_MIN: usize = 1 << 10;

#[cfg(test)]
mod tests;
