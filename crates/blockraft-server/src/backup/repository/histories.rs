//! Decides which states in a cluster's prefix belong to a history that the operator has discarded.
//!
//! After `bucket adopt`, these are the states that the old cluster saved after the recovery or takeover began. The states of
//! another recovery or takeover, such as a rehearsal with access to the bucket, aren't marked. They have another epoch (the
//! last eight digits of an id), and the operator must then select a state with `--id`.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_node_core::packs::forks::{ADOPTIONS, FORKS, epoch_of, origins, parse_fork};
use blockraft_node_core::packs::layout::{MANIFESTS, POINTS, list};
use blockraft_node_core::packs::manifest;
use blockraft_objects::ObjectStore;

use crate::backup::repository::error::BackupError;

/// The points at which forced recoveries and takeovers have forked from the old cluster's history in a prefix.
///
/// The prefix holds the states of both histories until the old ones are deleted, and their times don't tell them apart.
#[derive(Clone, Debug, Default)]
pub struct HistoryForks {
    /// For each epoch, its last state that an adopted history continues.
    adopted: BTreeMap<u32, String>,
    /// For each epoch, its first state that any other history continues.
    forked: BTreeMap<u32, String>,
}

impl HistoryForks {
    pub(crate) async fn read(store: &dyn ObjectStore) -> Result<Self, BackupError> {
        let origins = origins(list(store, FORKS, parse_fork).await?.into_keys());
        let mut histories = Self::default();
        if origins.is_empty() {
            return Ok(histories);
        }
        let adoptions = list(store, ADOPTIONS, epoch_of).await?;
        // Ignore the notices of an epoch that has no states: an operator discards a history by deleting its states.
        let mut epochs = BTreeSet::new();
        for directory in [MANIFESTS, POINTS] {
            epochs.extend(list(store, directory, |name| epoch_of(&manifest::parse_id(name)?)).await?.into_keys());
        }
        for head in epochs {
            // Each notice is used once, so damaged notices can't cause an endless loop.
            let mut unused = origins.clone();
            let mut epoch = head;
            while let Some(origin) = unused.remove(&epoch)
                && let Some(parent) = epoch_of(&origin)
            {
                if adoptions.contains_key(&head) {
                    let last = histories.adopted.entry(parent).or_default();
                    if *last < origin {
                        last.clone_from(&origin);
                    }
                }
                let first = histories.forked.entry(parent).or_insert_with(|| origin.clone());
                if origin < *first {
                    *first = origin;
                }
                epoch = parent;
            }
        }
        Ok(histories)
    }

    /// Whether the old cluster saved the state `id` after a fork, and `bucket adopt` has given that history up. Such a state
    /// is restored only if its id is named.
    #[must_use]
    pub fn is_discarded(&self, id: &str) -> bool {
        is_after(&self.adopted, id)
    }

    /// Whether the old cluster saved the state `id` after a fork that hasn't been adopted. Only the operator knows which
    /// history is the real one, since a recovery may be a rehearsal.
    #[must_use]
    pub fn is_disputed(&self, id: &str) -> bool {
        is_after(&self.forked, id) && epoch_of(id).is_some_and(|epoch| !self.adopted.contains_key(&epoch))
    }
}

/// Ids sort by time, and the times in one epoch never decrease.
fn is_after(forks: &BTreeMap<u32, String>, id: &str) -> bool {
    epoch_of(id).and_then(|epoch| forks.get(&epoch)).is_some_and(|fork| fork.as_str() < id)
}
