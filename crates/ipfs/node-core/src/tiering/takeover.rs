//! A new cluster takes over the prefix of another one: it checks that the other cluster isn't running, and then removes
//! that cluster's marker.
//!
//! The restore first writes a probe object and waits 45 seconds. A running member of the original deletes the probe,
//! and the restore aborts. Otherwise the restore writes its marker to `holders/`, deletes all other markers, and
//! records the existing packs in its catalog. Only blocks that are in no pack are copied. After a forced recovery,
//! `bucket adopt` writes the same probe, with its epoch inside, and only members of other epochs delete it.
//!
//! A takeover follows these rules, which mutation tests cite as in `takeover rule 1`:
//!
//! 1. **A cluster reads its marker before every PUT and DELETE.** A DELETE that arrives after a takeover was therefore
//!    decided before it, while the restored state still protected its packs. Safety doesn't depend on the probe, which
//!    only avoids fencing off a live cluster.
//! 2. **A takeover writes its marker before deleting the others.** Of two concurrent takeovers, at least one sees the
//!    other.
//! 3. **A takeover starts an epoch later than every timestamp in the prefix**, so the newest manifest is the new
//!    cluster's.
//! 4. **All copies of a block stay available until adoption.** The takeover may choose a pack that a delayed DELETE
//!    then removes, and the sweep recovers those blocks from the other packs.
//!
//! This needs neither clocks nor conditional writes, but the object store must provide read-after-write consistency,
//! including for listings.

use core::time::Duration;
use std::collections::BTreeSet;

use blockraft_catalog::Label;
use blockraft_catalog::tiering::{ClusterHistoryEpoch, TieringChange};
use bytes::Bytes;
use futures::future::BoxFuture;

use crate::packs::forks::{FORKS, origins, parse_fork};
use crate::packs::layout::{CATALOGS, CLUSTER_MARKER, HOLDERS, MANIFESTS, PACKS, POINTS, PackId};
use crate::packs::manifest;
use crate::tiering::error::TieringError;
use crate::tiering::prefix::{BucketPrefix, CALL, PROBES, epoch_of, origin_of};

/// How long a takeover waits for a sign that the original cluster is still running.
#[derive(Clone, Copy, Debug)]
pub struct BucketTakeoverWait {
    /// How long to wait for a running member to delete the takeover's probe object. Members look for it every 300
    /// [beats](crate::tiering::TieringPolicy::beat).
    pub time: Duration,
    /// The function that sleeps for a given duration.
    pub sleep: fn(Duration) -> BoxFuture<'static, ()>,
}

impl BucketPrefix {
    /// Makes this prefix's marker the only one, so that no other cluster writes or deletes here. From then on, the
    /// prefix keeps a copy of each block of the checkpoint or point `id`. Returns the change that records the takeover
    /// in the new cluster's catalog.
    ///
    /// # Errors
    /// [`TieringError::InUse`] if another cluster shows a sign of life. That cluster keeps the prefix.
    /// [`TieringError::Outdated`] if the prefix lacks the manifest of `id`.
    pub async fn take_over(
        &self,
        id: &str,
        epoch: ClusterHistoryEpoch,
        takeover_wait: BucketTakeoverWait,
    ) -> Result<TieringChange, TieringError> {
        if self.has_response(takeover_wait).await? {
            return Err(TieringError::InUse { prefix: self.name.clone() });
        }
        self.check_manifest(id).await?;
        // Write this marker before listing the others, so that of two concurrent takeovers at least one sees and
        // removes the other's marker.
        self.mark().await?;
        let holders = self.names(HOLDERS).await?.into_iter().map(|name| format!("{HOLDERS}/{name}"));
        for marker in holders.chain([CLUSTER_MARKER.to_owned()]).filter(|marker| *marker != self.marker) {
            self.delete_signal(&marker).await?;
        }
        // Check again that the manifest exists, now that the old cluster can start no more deletes. A manifest is
        // deleted before its packs, so if it still exists, no DELETE in flight can remove the last copy of a block.
        self.check_manifest(id).await?;
        self.check_marker().await?;
        self.note_fork(id, epoch).await?;
        self.succession(epoch).await
    }

    /// Deletes the marker of the cluster that took this prefix over, so that the original cluster can attach it again.
    ///
    /// # Errors
    /// That cluster still runs, may have deleted objects of the original, or has saved a state and `accepts_loss` is false.
    /// Nothing was changed then.
    pub async fn undo_takeover(
        &self,
        takeover_wait: BucketTakeoverWait,
        accepts_loss: bool,
    ) -> Result<(), TieringError> {
        let refusal = |reason: &str| Err(TieringError::Local(format!("nothing was changed, because {reason}")));
        let holders = self.names(HOLDERS).await?;
        let Some(holder) = holders.first() else {
            return refusal("no takeover is recorded for this bucket prefix: check the address");
        };
        let Some(epoch) = epoch_of(holder).filter(|_| holders.len() == 1) else {
            return refusal("several clusters or an unknown one claim this prefix: use `blockraft backup restore`");
        };
        if self.has_response(takeover_wait).await? {
            return refusal("the new cluster is running: stop all its members permanently");
        }
        let mut states = self.list(MANIFESTS, manifest::parse_id).await?;
        states.extend(self.list(POINTS, manifest::parse_id).await?);
        // Collect all epochs of the new cluster: after a forced recovery, it has the same marker but another epoch.
        let mut forks = origins(self.list(FORKS, parse_fork).await?.into_keys());
        let origin = forks.remove(&epoch.0);
        let mut epochs = vec![epoch];
        let is_of = |epochs: &[ClusterHistoryEpoch], id: &str| epoch_of(id).is_some_and(|it| epochs.contains(&it));
        while let Some(next) = forks.iter().find(|(_, id)| is_of(&epochs, id)).map(|(next, _)| *next) {
            forks.remove(&next);
            epochs.push(ClusterHistoryEpoch(next));
        }
        let has_saved = states.keys().any(|id| is_of(&epochs, id));
        // A takeover can be undone only if the checkpoint or restore point that it started from still exists. The fork
        // notice names that state, but is missing if an earlier release made the takeover, or if it failed early; then
        // require that the new cluster has saved nothing.
        let mut is_intact = origin.map_or(!has_saved, |id| states.contains_key(&id));
        for epoch in epochs {
            is_intact &= !self.has_adopted(epoch).await?;
        }
        if !is_intact {
            return refusal(
                "the new cluster has run `bucket adopt`, or may have, so the original's blocks may be gone: keep the \
                 new cluster, or use `blockraft backup restore`",
            );
        }
        if has_saved && !accepts_loss {
            return refusal(
                "the new cluster has run, and the original lacks its writes: copy what you need with `blockraft backup \
                 restore`, then add --accept-data-loss",
            );
        }
        self.delete_unmarked(&format!("{HOLDERS}/{holder}")).await
    }

    /// Whether `epoch` began with a takeover, which has already checked for running members of the old cluster and
    /// removed their marker.
    #[must_use]
    pub fn was_taken_over_in(&self, epoch: ClusterHistoryEpoch) -> bool {
        self.marker.strip_prefix(HOLDERS).and_then(|name| epoch_of(name.trim_start_matches('/'))) == Some(epoch)
    }

    /// Builds the `TakeOver` change that begins `epoch`, with the earlier epochs and the latest timestamp found in the
    /// prefix.
    async fn succession(&self, epoch: ClusterHistoryEpoch) -> Result<TieringChange, TieringError> {
        let of_pack = |name: &str| {
            let (epoch, id) = origin_of(PackId::parse(name.strip_suffix(".car")?)?);
            (id.index().0 < ENTRIES_MAX).then_some(epoch)
        };
        // Find the epochs that have saved states by listing catalog chunks rather than manifests: chunks are uploaded
        // first, and their manifest may still be in flight.
        let ids = self.list(CATALOGS, |name| manifest::parse_id(name.split('.').next()?)).await?;
        let mut epochs: BTreeSet<ClusterHistoryEpoch> = self.list(PACKS, of_pack).await?.into_keys().collect();
        epochs.extend(ids.keys().filter_map(|id| epoch_of(id)));
        let label = |text: &str| Label::new(text).map_err(|error| TieringError::Local(error.to_string()));
        Ok(TieringChange::TakeOver {
            folder: label(&self.name)?,
            holder: label(self.marker.rsplit('/').next().unwrap_or_default())?,
            epoch,
            former: epochs.into_iter().take(EPOCHS_MAX).collect(),
            time: ids.last_key_value().map_or(0, |(id, _)| time_of(id)),
        })
    }

    /// Writes a probe object, and returns whether a running member deletes it in time.
    async fn has_response(&self, BucketTakeoverWait { time, sleep }: BucketTakeoverWait) -> Result<bool, TieringError> {
        if time.is_zero() {
            return Ok(false);
        }
        let key = format!("{PROBES}/{CALL}");
        self.put_unmarked(&key, Bytes::from_static(b"\n")).await?;
        let mut left = time;
        let mut has_response = false;
        while !left.is_zero() && !has_response {
            sleep(left.min(POLL_INTERVAL)).await;
            left = left.saturating_sub(POLL_INTERVAL);
            has_response = !self.names(PROBES).await?.contains(CALL);
        }
        self.delete_unmarked(&key).await?;
        Ok(has_response)
    }

    async fn check_manifest(&self, id: &str) -> Result<(), TieringError> {
        let is_there = self.read(&format!("{MANIFESTS}/{id}"), 0..1).await?.is_some()
            || self.read(&format!("{POINTS}/{id}"), 0..1).await?.is_some();
        if is_there { Ok(()) } else { Err(TieringError::Outdated) }
    }

    async fn names(&self, prefix: &str) -> Result<BTreeSet<String>, TieringError> {
        Ok(self.list(prefix, |name| Some(name.to_owned())).await?.into_keys().collect())
    }
}

/// Extracts the timestamp from a manifest id by binary search, which works because ids sort by time.
fn time_of(id: &str) -> u64 {
    let bits = (0..TIME_BITS).rev().map(|bit| 1 << bit);
    bits.fold(0, |time, bit| if manifest::id(time | bit, 0).as_str() <= id { time | bit } else { time })
}

/// The number of bits in a manifest's timestamp: enough for the seconds from 1970 up to a year with four digits.
const TIME_BITS: u32 = 37;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// An upper limit for log indexes. It tells a cluster's packs, whose names contain a log position, from a backup's
/// packs, whose random names rarely decode to a smaller index.
const ENTRIES_MAX: u64 = 1 << 40;

const EPOCHS_MAX: usize = 1_024;
