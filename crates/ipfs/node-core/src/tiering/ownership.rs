//! Tracks whether other clusters use this cluster's prefix, as far as this member knows.

use core::time::Duration;

use blockraft_catalog::{ReadRowError, ValueAtLogPosition};
use blockraft_types::LogIndex;
use tokio::sync::watch;

use crate::tiering::error::TieringError;
use crate::tiering::host::TieringCatalog;
use crate::tiering::replacement::ReplacementMarker;

/// The result of checking whether other clusters use this cluster's S3 prefix. The errors say what was found, and what
/// to do.
#[derive(Clone, Debug)]
pub(crate) enum PrefixOwnership {
    Sole,
    /// A second cluster may need the objects in the prefix, so none is deleted.
    Shared(TieringError),
    /// Another cluster or a newer history has replaced this one, so nothing is deleted, saved or evicted.
    Replaced(TieringError),
}

impl PrefixOwnership {
    pub(crate) fn require_sole(self) -> Result<(), TieringError> {
        match self {
            Self::Sole => Ok(()),
            Self::Shared(error) | Self::Replaced(error) => Err(error),
        }
    }
}

/// The result of this member's last successful check of who owns the prefix, and a cached copy of the cluster's
/// [`ReplacementMarker`].
#[derive(Debug, Default)]
pub(crate) struct KnownPrefixOwnership(watch::Sender<PrefixOwnershipState>);

#[derive(Debug, Default)]
struct PrefixOwnershipState {
    has_started: bool,
    /// Whether the member has caught up since it started, read the replacement record, and tried to check the prefix
    /// that is in use.
    is_informed: bool,
    /// The id of the bucket attachment for which the catalog marks the cluster as replaced, if any, and the log index
    /// at which that was read.
    recorded: (Option<u64>, LogIndex),
    /// The last ownership check: the bucket attachment's id, the time of the check, and its result.
    last: Option<(u64, Duration, PrefixOwnership)>,
}

impl KnownPrefixOwnership {
    pub(crate) fn get(&self, attachment: u64) -> Option<(Duration, PrefixOwnership)> {
        let (id, time, ownership) = self.0.borrow().last.clone()?;
        (id == attachment).then_some((time, ownership))
    }

    pub(crate) fn set(&self, attachment: u64, time: Duration, ownership: PrefixOwnership) {
        self.0.send_modify(|known| known.last = Some((attachment, time, ownership)));
    }

    pub(crate) fn forget_result(&self) {
        self.0.send_modify(|known| known.last = None);
    }

    /// The id of the bucket attachment, if this member's last check of it found that the cluster was replaced.
    pub(crate) fn found_replaced_in(&self) -> Option<u64> {
        if let Some((id, _, PrefixOwnership::Replaced(_))) = self.0.borrow().last { Some(id) } else { None }
    }

    /// The id of the bucket attachment, if the cluster was replaced according to the catalog or to this member's last
    /// check.
    pub(crate) fn replaced_in(&self) -> Option<u64> {
        let (recorded, _) = self.0.borrow().recorded;
        recorded.or_else(|| self.found_replaced_in())
    }

    /// Refreshes the cached copy of the replacement record. The cache spares each write a catalog lookup.
    pub(crate) fn read_record(&self, rows: &TieringCatalog) -> Result<(), ReadRowError> {
        let ValueAtLogPosition { position, value: record } = ReplacementMarker::read(rows)?;
        let tier = if record.exists() { rows.tier()?.value } else { None };
        let attachment = tier.filter(|tier| record.applies_to(tier)).map(|tier| tier.id);
        self.0.send_modify(|known| {
            if known.recorded.1 <= position.index {
                known.recorded = (attachment, position.index);
            }
        });
        Ok(())
    }

    pub(crate) fn mark_informed(&self) {
        self.0.send_modify(|known| known.is_informed = true);
    }

    pub(crate) fn is_informed(&self) -> bool {
        self.0.borrow().is_informed
    }

    pub(crate) async fn informed(&self) {
        drop(self.0.subscribe().wait_for(|known| known.is_informed).await);
    }

    /// Records that the first ownership check has ended or failed, or that the cluster has no bucket.
    pub(crate) fn end_startup(&self) {
        self.0.send_modify(|known| known.has_started = true);
    }

    pub(crate) fn has_started(&self) -> bool {
        self.0.borrow().has_started
    }

    pub(crate) async fn started(&self) {
        drop(self.0.subscribe().wait_for(|known| known.has_started).await);
    }
}
