//! Handles full block stores, both on this node and on its peers.

use blockraft_blocks::Multihash;
use blockraft_types::NodeId;

use crate::payloads::effect::{ExchangeEffect, WriteSpaceAllowance};
use crate::payloads::exchange::PayloadExchange;
use crate::payloads::ledger::record::PayloadWaiter;
use crate::payloads::payload::{BlockDescriptor, Payload};

impl<P: Payload> PayloadExchange<P> {
    /// Checks whether a full store has free space again. Call this after each tick.
    ///
    /// Every `full_ticks`, the exchange tells its peers that the store is full, and tries to store a probe: a filler
    /// block of the same size as the block that the store refused, up to 2 MiB. Once a probe is stored, the store no
    /// longer counts as full, and the probe is reclaimed. `hash` makes a payload of the probe's bytes.
    ///
    /// While the store is full, the import of a snapshot first deletes the blocks that the snapshot doesn't reference.
    pub(crate) fn monitor_capacity(&mut self, hash: impl FnOnce(Vec<u8>) -> Option<P>) {
        let Some(refused) = self.ledger.refused() else { return self.capacity_monitor.end_shortage() };
        let Some(notice) = self.capacity_monitor.next_notice(self.now, &self.tickets) else { return };
        self.out.extend(self.view.targets().iter().map(|&to| ExchangeEffect::Send { to, message: notice.clone() }));
        if !self.is_full()
            && let Some(probe) = self.capacity_monitor.begin_probe(refused, &mut self.tickets, hash)
        {
            self.ledger.store(probe, PayloadWaiter::Probe, WriteSpaceAllowance::Common, &mut self.out);
            self.process_changes();
        }
    }

    /// Counts the store as full, without a failed write, until [a probe](Self::monitor_capacity) of `length` bytes is stored.
    pub fn assume_full(&mut self, length: u32) {
        self.ledger.assume_full(length);
    }

    /// Whether a write failed for lack of space, and no probe has found free space since.
    ///
    /// Without calls of [`monitor_capacity`](Self::monitor_capacity), the same as [`is_full`](Self::is_full).
    #[must_use]
    pub(crate) const fn lacks_space(&self) -> bool {
        self.is_full() || self.capacity_monitor.has_shortage()
    }

    /// The peers that report a full store.
    #[must_use]
    pub(crate) fn full_peers(&self) -> Vec<NodeId> {
        self.capacity_monitor.full_peers(self.now)
    }

    /// The size of the snapshot being imported, if the import ran out of space even after the store had deleted the
    /// blocks that the snapshot doesn't reference.
    #[must_use]
    pub(crate) const fn unfit_snapshot_bytes(&self) -> Option<u64> {
        self.import.unfit_bytes()
    }

    /// How many ticks a follower may wait for the payloads of a committed entry before it should get a snapshot
    /// instead. Equal to the put timeout.
    #[must_use]
    pub(crate) const fn held_ticks_max(&self) -> u64 {
        self.config.put_ticks_max
    }

    /// Passes a page of the store's block listing to whichever component requested it: a snapshot import that is
    /// freeing space, or the sweep for orphaned blocks.
    pub(super) fn store_listed(&mut self, entries: Vec<BlockDescriptor>, next: Option<Multihash>) {
        if self.reclamation.end_loan() {
            return self.importing(|import, round| import.listed(entries, next, round));
        }
        let until = self.now.saturating_add(self.config.sweep_ticks);
        self.reclamation.listed(entries, next, until, (&mut self.ledger, &mut self.tickets, &mut self.out));
    }

    /// Whether a quorum remains without this node and without the peers that report a full store.
    #[must_use]
    pub(crate) fn peers_have_space(&self) -> bool {
        self.view.is_quorum(|node| node != self.view.me() && !self.capacity_monitor.is_full(node, self.now))
    }
}
