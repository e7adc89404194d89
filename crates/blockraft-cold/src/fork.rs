//! Remembers where a forced recovery or a takeover left the old history, so that an adoption can name later states.
//!
//! The catalog soon forgets that time. If the old history saved later states, the name of an object in `forks/` keeps
//! it, with the new epoch.

use std::collections::BTreeMap;

use blockraft_catalog::cold::{Epoch, Tier};
use blockraft_packs::chunk;
use blockraft_packs::layout::{CATALOGS, MANIFESTS, POINTS};
use blockraft_packs::manifest::{self, Backup};
use bytes::Bytes;

use crate::error::ColdError;
use crate::folder::{Folder, epoch_of};

impl Folder {
    /// The id of the newest state that an adoption would remove, and whose last writes this cluster never had.
    ///
    /// A state counts if its catalog is complete: even without some packs, a restore can save the other blocks.
    ///
    /// # Errors
    /// A request to the bucket failed.
    pub async fn later_state(&self, tier: &Tier) -> Result<Option<String>, ColdError> {
        let notes =
            self.list(FORKS, |name| manifest::parse_id(name).filter(|id| epoch_of(id) == Some(tier.epoch))).await?;
        // Until the leader has written the note, the catalog still has the time.
        let fork = notes.into_keys().next().unwrap_or_else(|| manifest::id(tier.checkpoint_time, tier.epoch.0));
        let later = self.states_after(&fork).await?;
        let chunks = self.list(CATALOGS, chunk::listed_key).await?;
        for ((id, key), length) in later.into_iter().rev() {
            if epoch_of(&id).is_some_and(|epoch| tier.former.contains(&epoch))
                && let Some(bytes) = self.read(&key, 0..length).await?
                && Backup::decode(&id, &bytes).is_ok_and(|state| state.missing_chunk(&chunks).is_none())
            {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// Records that `epoch` continues the state that was saved at `time`, if other epochs have later states.
    pub(crate) async fn note_fork(&self, time: u64, epoch: Epoch) -> Result<(), ColdError> {
        let fork = manifest::id(time, epoch.0);
        if self.states_after(&fork).await?.keys().all(|(id, _)| epoch_of(id) == Some(epoch)) {
            return Ok(());
        }
        self.put(&format!("{FORKS}/{fork}"), Bytes::from_static(b"\n")).await
    }

    /// Id, key and length of each manifest with a later time than the id `fork`.
    async fn states_after(&self, fork: &str) -> Result<BTreeMap<(String, String), u64>, ColdError> {
        let mut states = BTreeMap::new();
        for directory in [MANIFESTS, POINTS] {
            let later = |name: &str| {
                let id = manifest::parse_id(name).filter(|id| fork.split('-').next() < id.split('-').next())?;
                Some((id, format!("{directory}/{name}")))
            };
            states.extend(self.list(directory, later).await?);
        }
        Ok(states)
    }
}

const FORKS: &str = "forks";
