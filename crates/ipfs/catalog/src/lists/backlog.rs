//! Backfills the pin index with the pins that were created before [`ClusterVersion::Upkeep`].

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_table::table::{Table, View};
use serde::{Deserialize, Serialize};

use crate::commands::cluster_version::ClusterVersion;
use crate::commands::request_command::RequestCommand;
use crate::dag::dag_run::DagRecordOverlay;
use crate::lists::tag::IndexKeyTag;
use crate::pins::pin_id::{PinCursor, PinId};
use crate::pins::pin_store::PinStore;
use crate::pins::totals::version_in;
use crate::reader::CatalogReader;
use crate::storage::consistent_view::{ReadRowError, record_in};
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::record::encode;

/// Tracks which older pins still have to be indexed. The record exists from when the cluster version is raised until
/// the index is complete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PinIndexBacklog {
    /// The backfill has indexed all pins up to and including this position in the pin listing.
    pub(crate) done: Option<PinCursor>,
    /// The position of the command that raised the cluster version, if any. Gradual pins created after it need no
    /// backfill.
    raise: Option<PinId>,
}

impl PinIndexBacklog {
    /// Loads the backlog; `None` if the index is complete.
    pub(crate) fn load(view: &dyn View, keys: KeySpace) -> Result<Option<Self>, ReadRowError> {
        if version_in(view, keys)? < ClusterVersion::Upkeep {
            return Ok(Some(Self::default()));
        }
        record_in(view, &Self::key(keys))
    }

    pub(crate) fn key(keys: KeySpace) -> Vec<u8> {
        IndexKeyTag::Backlog.key(keys, &[])
    }

    /// Whether the pin at `pin_cursor` is already in the pin index, given the backlog of pins that have yet to be
    /// indexed.
    pub(crate) fn is_indexed(backlog: Option<Self>, pin_cursor: PinCursor) -> bool {
        backlog.is_none_or(|backlog| Some(pin_cursor) <= backlog.done || backlog.is_new(pin_cursor))
    }

    /// Returns the cursor from which the backfill continues, skipping the gradual pins that were created after the
    /// index.
    pub(crate) fn skip_new(self, pin_cursor: PinCursor) -> PinCursor {
        if self.is_new(pin_cursor) { PinCursor::Immediate(None) } else { pin_cursor }
    }

    fn is_new(self, pin_cursor: PinCursor) -> bool {
        matches!((pin_cursor, self.raise), (PinCursor::Gradual(id), Some(raise)) if raise < id)
    }

    /// Starts the index backfill when the command at `raise` raises the cluster version. A small catalog is indexed at
    /// once instead.
    pub(crate) fn begin(store: &mut PinStore, dag: &DagRecordOverlay<'_>, raise: PinId) -> Result<(), ReadRowError> {
        let pins = store.totals.map_or(0, |record| record.totals.pins);
        if pins > SMALL as u64 || dag.has_more_block_refs_than(SMALL)? {
            store.add(RecordKind::Ledger, Self::key(store.keys), encode(&Self { done: None, raise: Some(raise) }));
        }
        Ok(())
    }

    /// Adds more of the backlog's pins to the pin index, as [`RequestCommand::IndexPins`] requests.
    pub(crate) fn advance(
        store: &mut PinStore,
        view: &dyn View,
        through: Option<PinCursor>,
    ) -> Result<(), ReadRowError> {
        let key = Self::key(store.keys);
        match store.record::<Self>(view, &key)? {
            None => {}
            Some(_) if through.is_none() => store.take(RecordKind::Ledger, key),
            Some(backlog) => store.records.set(key, encode(&Self { done: backlog.done.max(through), ..backlog })),
        }
        Ok(())
    }
}

impl<T: Table> CatalogReader<T> {
    /// Returns the command that backfills the pin index with the next page of older pins. `None` if the index is
    /// complete, and before [`ClusterVersion::Upkeep`].
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn next_index_step(&self) -> Result<Option<RequestCommand>, ReadRowError> {
        let backlog: Option<PinIndexBacklog> = {
            let view = self.view();
            record_in(view.as_ref(), &PinIndexBacklog::key(self.moment(view.as_ref())?.1))?
        };
        let Some(backlog) = backlog else { return Ok(None) };
        let next = self.pins(backlog.done, LIST_LIMIT_MAX)?.value.next;
        Ok(Some(RequestCommand::IndexPins { through: next.map(|next| backlog.skip_new(next)) }))
    }
}

/// The maximum number of pins, and of `BlockRefs` records, for which a catalog is indexed at once instead of being
/// backfilled. The number is part of the format.
const SMALL: usize = 256;
