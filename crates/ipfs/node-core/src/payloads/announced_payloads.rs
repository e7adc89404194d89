//! Tracks the payloads that peers have begun to push to this node, but that haven't arrived yet.
//!
//! A peer announces each push, so that this node doesn't also fetch the block, which would send its bytes over the
//! network twice. That duplicate transfer is the only cost of a lost announcement.
//!
//! Announcements and payloads take different lanes, so an announcement may arrive after its payload. If this node
//! refused that payload, the late announcement would make it wait for a push that is already over. So the latest
//! refusals are remembered.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_types::{BootNonce, NodeId, RemoteRequestId};

use crate::payloads::message::PayloadPushAnnouncement;
use crate::payloads::seeded_map::{NameMap, seeded_map};

#[derive(Debug)]
pub(crate) struct AnnouncedPayloads {
    boot: BootNonce,
    /// For each peer, the tick until which each payload that it has announced is expected.
    deadlines: BTreeMap<NodeId, NameMap<u64>>,
    /// For each peer, the ids of its most recent pushes that this node refused.
    refused: BTreeMap<NodeId, BTreeSet<RemoteRequestId>>,
    /// A lower limit on all deadlines, so that most ticks can skip the search for expired ones.
    earliest: u64,
}

impl AnnouncedPayloads {
    pub(crate) const fn new(boot: BootNonce) -> Self {
        Self { boot, deadlines: BTreeMap::new(), refused: BTreeMap::new(), earliest: u64::MAX }
    }

    /// Expects a push from `peer` until `deadline`, unless `announced_max` payloads are already expected from the peer.
    pub(crate) fn announce(
        &mut self,
        push: PayloadPushAnnouncement,
        peer: NodeId,
        deadline: u64,
        announced_max: usize,
    ) {
        let PayloadPushAnnouncement { ticket, name, .. } = push;
        if self.refused.get_mut(&peer).is_some_and(|refused| refused.remove(&ticket)) {
            return;
        }
        let deadlines = self.deadlines.entry(peer).or_insert_with(|| seeded_map(self.boot));
        if deadlines.len() < announced_max || deadlines.contains_key(&name) {
            deadlines.insert(name, deadline);
            self.earliest = self.earliest.min(deadline);
        }
    }

    /// Stops expecting a push of block `name` from `peer`: the payload has arrived, or never will.
    pub(crate) fn end(&mut self, name: Multihash, peer: NodeId) {
        if let Some(deadlines) = self.deadlines.get_mut(&peer) {
            deadlines.swap_remove(&name);
        }
    }

    /// Records a refused push, so that its late announcement is ignored. Keeps at most `refused_max` per peer.
    pub(crate) fn refuse(&mut self, ticket: RemoteRequestId, peer: NodeId, refused_max: usize) {
        let refused = self.refused.entry(peer).or_default();
        refused.insert(ticket);
        if refused.len() > refused_max {
            refused.pop_first();
        }
    }

    /// Forgets all pushes of `peer`.
    pub(crate) fn disconnect(&mut self, peer: NodeId) {
        self.refused.remove(&peer);
        self.deadlines.remove(&peer);
    }

    /// Forgets overdue announcements.
    pub(crate) fn tick(&mut self, now: u64) {
        if self.earliest <= now {
            self.deadlines.values_mut().for_each(|deadlines| deadlines.retain(|_, deadline| now < *deadline));
            self.earliest = self.deadlines.values().flat_map(NameMap::values).copied().min().unwrap_or(u64::MAX);
        }
    }

    pub(crate) fn is_arriving(&self, name: Multihash) -> bool {
        self.deadlines.values().any(|deadlines| deadlines.contains_key(&name))
    }
}
