//! Tracks each owner's garbage while entries are applied: blocks that only this owner has stored, and that are neither
//! pinned nor charged to a quota.

use blockraft_blocks::Multihash;
use blockraft_table::table::View;
use blockraft_types::SessionId;

use crate::dag::dag_run::DagRecordOverlay;
use crate::owners::charges::BlockQuotaCharges;
use crate::owners::owner::Owner;
use crate::owners::uncharged_bytes::{BytesOutsideQuota, HAS_ORIGINS, SoleUploaderRecord, garbage_of};
use crate::pins::gradual::GradualPinOverlay;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::RecordKind;
use crate::storage::record::encode;

impl GradualPinOverlay {
    /// Records `owner` as the sole uploader of a block that isn't in the catalog yet and that nobody else is charged
    /// for.
    pub(super) fn add_origin(&mut self, view: &dyn View, name: &Multihash, owner: &Owner) -> Result<(), ReadRowError> {
        if !self.has_origins(view)? {
            self.store.add(RecordKind::Ledger, self.store.keys.ledger(HAS_ORIGINS), encode(&()));
            self.has_origins = Some(true);
        }
        let origin = SoleUploaderRecord { owner: owner.clone(), sessions: Vec::new(), garbage: None };
        self.store.set_ledger(view, SoleUploaderRecord::key(self.store.keys, name), Some(encode(&origin)))
    }

    /// Updates the block's `SoleUploaderRecord`, if it has one, before `owner` puts the block in `session`. The session
    /// is added if the record belongs to `owner`; otherwise the record is removed.
    pub(super) fn expect_put(
        &mut self,
        dag: &DagRecordOverlay<'_>,
        name: &Multihash,
        owner: &Owner,
        session: SessionId,
    ) -> Result<(), ReadRowError> {
        let Some(before) = self.origin(dag.view(), name)? else { return Ok(()) };
        let earlier = before.sessions.iter().copied().filter(|earlier| *earlier != session);
        let sessions = [session].into_iter().chain(earlier).take(SESSIONS_MAX).collect();
        let after = (before.owner == *owner).then(|| SoleUploaderRecord { sessions, ..before.clone() });
        self.change_origin(dag, name, &before, after.as_ref())
    }

    /// Updates the block's `SoleUploaderRecord` after a put. Once somebody else has stored the block too, it can no
    /// longer be deleted as the owner's garbage.
    pub(crate) fn note_put(
        &mut self,
        dag: &DagRecordOverlay<'_>,
        name: &Multihash,
        session: Option<SessionId>,
    ) -> Result<(), ReadRowError> {
        let is_foreign =
            |origin: &SoleUploaderRecord| session.is_none_or(|session| !origin.sessions.contains(&session));
        let origin = self.origin(dag.view(), name)?.filter(is_foreign);
        origin.map_or(Ok(()), |origin| self.change_origin(dag, name, &origin, None))
    }

    /// Re-evaluates whether a block counts as its sole uploader's garbage, after it was removed or its pin count or
    /// quota charges changed.
    pub(super) fn review_garbage(&mut self, dag: &DagRecordOverlay<'_>, name: &Multihash) -> Result<(), ReadRowError> {
        let Some(before) = self.origin(dag.view(), name)? else { return Ok(()) };
        let is_used =
            dag.has_holder(name)? || self.store.has(dag.view(), &BlockQuotaCharges::key(self.store.keys, name))?;
        let garbage = if is_used { None } else { dag.row(name)?.map(|row| row.length) };
        let after = (is_used || garbage.is_some()).then(|| SoleUploaderRecord { garbage, ..before.clone() });
        self.change_origin(dag, name, &before, after.as_ref())
    }

    /// Updates the field of an owner's `BytesOutsideQuota` that `count` selects: subtracts `before` and adds `after`.
    pub(super) fn change_uncharged(
        &mut self,
        view: &dyn View,
        owner: &Owner,
        count: fn(&mut BytesOutsideQuota) -> &mut u64,
        [before, after]: [u64; 2],
    ) -> Result<(), ReadRowError> {
        if before == after {
            return Ok(());
        }
        let key = BytesOutsideQuota::key(self.store.keys, owner);
        let mut uncharged: BytesOutsideQuota = self.store.record(view, &key)?.unwrap_or_default();
        let count = count(&mut uncharged);
        self.store.underflows.take(count, before);
        *count = count.saturating_add(after);
        self.store.set_ledger(view, key, (uncharged != BytesOutsideQuota::default()).then(|| encode(&uncharged)))
    }

    fn change_origin(
        &mut self,
        dag: &DagRecordOverlay<'_>,
        name: &Multihash,
        before: &SoleUploaderRecord,
        after: Option<&SoleUploaderRecord>,
    ) -> Result<(), ReadRowError> {
        if after == Some(before) {
            return Ok(());
        }
        self.begin(dag)?;
        let keys = self.store.keys;
        let garbage = after.and_then(|origin| origin.garbage);
        self.store.write(RecordKind::Ledger, SoleUploaderRecord::key(keys, name), true, after.map(encode));
        let listed = [&garbage_of(keys, &before.owner), name.as_bytes()].concat();
        self.store.write(RecordKind::Ledger, listed, before.garbage.is_some(), garbage.map(|_| encode(&())));
        let lengths = [before.garbage, garbage].map(|length| length.map_or(0, u64::from));
        self.change_uncharged(dag.view(), &before.owner, |uncharged| &mut uncharged.garbage_bytes, lengths)
    }

    fn origin(&mut self, view: &dyn View, name: &Multihash) -> Result<Option<SoleUploaderRecord>, ReadRowError> {
        if self.has_origins(view)? {
            self.store.record(view, &SoleUploaderRecord::key(self.store.keys, name))
        } else {
            Ok(None)
        }
    }

    fn has_origins(&mut self, view: &dyn View) -> Result<bool, ReadRowError> {
        let has_origins = match self.has_origins {
            Some(known) => known,
            None => self.store.has(view, &self.store.keys.ledger(HAS_ORIGINS))?,
        };
        Ok(*self.has_origins.insert(has_origins))
    }
}

/// The maximum number of sessions in a block's `SoleUploaderRecord`. Few are needed, because a node uses one session at
/// a time for all uploads of owners. The number is part of the format.
const SESSIONS_MAX: usize = 16;
