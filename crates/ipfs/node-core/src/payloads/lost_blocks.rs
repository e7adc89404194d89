//! Tracks the blocks that an incoming snapshot references, but that no reachable peer has.
//!
//! Such a block may just have been deleted after the snapshot was made. But if a later snapshot has the same catalog
//! record, the block wasn't deleted: it is lost, unless a member that is down has a copy.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_types::Position;

use crate::payloads::manifest::ManifestRow;

#[derive(Debug)]
pub(crate) struct LostBlocks {
    /// The blocks of earlier snapshots that no peer could deliver, each with the position of the entry that added it to
    /// the catalog. `present` is the same for the current snapshot.
    earlier: BTreeMap<Multihash, Position>,
    present: BTreeMap<Multihash, Position>,
    /// The first block of the snapshot being imported that no peer could deliver, neither for this snapshot nor for an
    /// earlier one.
    first: Option<Multihash>,
}

impl LostBlocks {
    pub(crate) const fn new() -> Self {
        Self { earlier: BTreeMap::new(), present: BTreeMap::new(), first: None }
    }

    /// Starts tracking a new snapshot, moving the current snapshot's unavailable blocks to `earlier`.
    pub(crate) fn begin(&mut self) {
        if self.earlier.len() + self.present.len() > LOST_MAX {
            self.earlier.clear();
        }
        self.earlier.append(&mut self.present);
        self.first = None;
    }

    /// Records a block that no peer could deliver. Returns whether the same block, added by the same entry, was also
    /// unavailable for an earlier snapshot.
    pub(crate) fn missed(&mut self, row: &ManifestRow) -> bool {
        let name = row.named.name;
        if self.present.len() < LOST_MAX {
            self.present.insert(name, row.created);
        }
        let is_again = self.earlier.remove(&name) == Some(row.created);
        self.first = self.first.or(is_again.then_some(name));
        is_again
    }

    /// Records that a block now has a durable copy on this node. Returns whether the block had been recorded as
    /// unavailable.
    pub(crate) fn found(&mut self, name: Multihash) -> bool {
        self.earlier.remove(&name).or_else(|| self.present.remove(&name)).is_some()
    }

    pub(crate) const fn first(&self) -> Option<Multihash> {
        self.first
    }
}

/// The maximum number of unavailable blocks that are recorded for a snapshot. A snapshot with more never completes.
const LOST_MAX: usize = 65_536;
