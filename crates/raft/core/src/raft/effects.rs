//! Returns a member's pending effects to the caller, and takes emptied buffers back for reuse.

use alloc::vec::Vec;

use blockraft_types::EntryMetadata;

use crate::append_range::AppendRange;
use crate::raft::{Raft, RoleState};
use crate::ready::Ready;

impl Raft {
    /// Takes all effects in one batch.
    ///
    /// The effects of many steps are merged: a hundred proposals become one persist batch and one append per follower.
    pub fn take_ready(&mut self) -> Ready {
        self.next_ready().unwrap_or_default()
    }

    /// Takes all effects in one batch like [`take_ready`](Self::take_ready), or returns `None` if there are none.
    pub fn next_ready(&mut self) -> Option<Ready> {
        let mut ready = Ready::default();
        self.refill_ready(&mut ready).then_some(ready)
    }

    /// Takes all effects like [`next_ready`](Self::next_ready), in exchange for the buffers of an earlier `ready`.
    ///
    /// The new effects replace all content of `ready`, so perform the earlier effects first. If there are no new
    /// effects, the result is `false` and `ready` is unchanged.
    ///
    /// Steady replication allocates nothing in the core if the caller reuses one `Ready`, drains its vectors, and calls
    /// [`recycle_heads`](Self::recycle_heads) and [`recycle_range`](Self::recycle_range). The core takes back no buffer
    /// with a capacity of more than 4,096 items. Spare buffers affect neither behaviour nor `Eq` and `Hash`.
    #[must_use = "`ready` has new effects only if the result is `true`"]
    pub fn refill_ready(&mut self, ready: &mut Ready) -> bool {
        // Take the persist batch before queuing appends: a leader sends only entries that have been given to the caller
        // to persist.
        let persist = self.member.take_persist();
        if let RoleState::Leader(leader) = &mut self.role {
            leader.send_due(&mut self.member);
        }
        let committed = self.member.take_committed();
        let state = self.state();
        let membership = self.take_membership();
        let outbox = &mut self.member.outbox;
        let issued = self.member.durability.issued();
        let has_changed = self.told_state != state;
        let is_idle = persist.is_none() && committed.is_none() && membership.is_none() && !has_changed;
        if is_idle && outbox.has_nothing_due(issued) {
            return false;
        }
        self.told_state = state;
        outbox.hand_out(issued, ready);
        ready.persist = persist;
        ready.committed = committed;
        ready.state = has_changed.then_some(state);
        ready.membership = membership;
        true
    }

    /// Takes the buffer of [`PersistBatch::heads`](crate::PersistBatch::heads) back for the next batch, and drops its content.
    ///
    /// Call it before the next proposal or append: a batch that has begun keeps its own buffer.
    pub fn recycle_heads(&mut self, heads: Vec<EntryMetadata>) {
        self.member.durability.recycle(heads);
    }

    /// Takes back the buffer of an `AppendRange` for reuse. The caller must still report whether the range was sent.
    pub fn recycle_range(&mut self, range: AppendRange) {
        self.member.outbox.term_buffers.keep(range.terms);
    }
}
