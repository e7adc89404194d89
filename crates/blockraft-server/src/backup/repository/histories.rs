//! Decides which saved states (checkpoints and restore points) in a cluster's bucket prefix belong to a history that
//! the operator has discarded.
//!
//! After `bucket adopt`, the discarded states are those that the old cluster saved after the forced recovery or
//! takeover began. The states of another recovery or takeover, such as a rehearsal with access to the bucket, aren't
//! marked as discarded. They have a different epoch (the last eight digits of an id), and the operator must then select
//! a state with `--id`.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_node_core::packs::forks::{ADOPTIONS, FORKS, epoch_of, origins, parse_fork};
use blockraft_node_core::packs::layout::{MANIFESTS, POINTS, list};
use blockraft_node_core::packs::manifest;
use blockraft_objects::ObjectStore;

use crate::backup::repository::error::BackupError;

/// The points at which forced recoveries and takeovers have forked from the old cluster's history in a prefix.
///
/// The bucket prefix holds the checkpoints and restore points of both histories until those of the old history are
/// deleted, and their timestamps don't tell the histories apart.
#[derive(Clone, Debug, Default)]
pub struct HistoryForks {
    /// For each epoch, the id of the latest saved state from which a history adopted with `bucket adopt` has forked.
    adopted: BTreeMap<u32, String>,
    /// For each epoch, the id of the earliest saved state from which any other history has forked.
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
        // Consider only the forks of epochs that still have saved states, since an operator discards a history by
        // deleting its states.
        let mut epochs = BTreeSet::new();
        for directory in [MANIFESTS, POINTS] {
            epochs.extend(list(store, directory, |name| epoch_of(&manifest::parse_id(name)?)).await?.into_keys());
        }
        for head in epochs {
            // Follow each fork record at most once, so that damaged records can't cause an endless loop.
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

    /// Whether the old cluster saved the state `id` after a fork, and `bucket adopt` has discarded that history. Such a
    /// state is restored only if its id is given explicitly.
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

/// Whether the state `id` was saved after the fork point of its epoch. Comparing ids is enough: they sort by time, and
/// time never decreases within an epoch.
fn is_after(forks: &BTreeMap<u32, String>, id: &str) -> bool {
    epoch_of(id).and_then(|epoch| forks.get(&epoch)).is_some_and(|fork| fork.as_str() < id)
}
