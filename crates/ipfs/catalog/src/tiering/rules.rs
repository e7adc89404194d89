//! The rules for tiered storage commands. Each rule is decided from the replicated state alone.

use blockraft_types::ChainDigest;

use crate::commands::names::Names;
use crate::dag::dag_run::DagRecordOverlay;
use crate::outcomes::dag_outcome::DagOutcome;
use crate::storage::consistent_view::ReadRowError;
use crate::tiering::command::{BlockOffsets, TieringChange, TieringCommand};
use crate::tiering::command_position::CommandPosition;
use crate::tiering::history::{RestorePoint, RestorePointHistory, RestorePointHistoryChange};
use crate::tiering::location::TierLocation;
use crate::tiering::pack::{BlockTotals, ClusterHistoryEpoch, PackRecord, PackState};
use crate::tiering::prefix_claim::BucketPrefixClaim;
use crate::tiering::run::TieringRecordOverlay;
use crate::tiering::tier::{BucketTier, CHECKPOINTS_MAX, Checkpoint, CheckpointState, REPORTS_MAX, TierPhase};

impl TieringRecordOverlay {
    pub(crate) fn obey(
        &mut self,
        dag: &mut DagRecordOverlay<'_>,
        command: TieringCommand,
    ) -> Result<DagOutcome, ReadRowError> {
        if let TieringChange::Locate(_, BlockOffsets(blocks)) = &command.change {
            dag.look_ahead(blocks.iter().map(|(name, _)| *name).collect());
        }
        let stamp = self.now;
        Ok(if self.carry_out(dag, command)? { DagOutcome::ColdDone { stamp } } else { DagOutcome::ColdRefused })
    }

    /// Handles a membership change. If the bucket is being detached, all members must report again, because a new
    /// member may have none of the blocks.
    pub(crate) fn members_changed(&mut self) {
        if let Some(tier) = self.tier.as_mut().filter(|tier| tier.phase == TierPhase::Detaching) {
            tier.ask_anew(TierPhase::Detaching, self.now);
        }
    }

    /// Starts a new `ClusterHistoryEpoch` after a forced recovery. Its id is derived from `chain`, the digest of the
    /// recovery's log entry.
    pub(crate) fn begin_epoch(&mut self, chain: ChainDigest) {
        let Some(tier) = self.tier.as_mut().filter(|tier| tier.is_in_use()) else { return };
        let [a, b, c, d, ..] = *chain.as_bytes();
        tier.former.append(&mut tier.adopted);
        tier.former.push(core::mem::replace(&mut tier.epoch, ClusterHistoryEpoch(u32::from_le_bytes([a, b, c, d]))));
        tier.is_in_doubt = true;
        tier.purge_wanted = tier.purged;
        tier.checkpoint_wanted = self.now;
    }

    /// Executes the command. Returns false if it is rejected.
    fn carry_out(
        &mut self,
        dag: &DagRecordOverlay<'_>,
        TieringCommand { tier: id, change }: TieringCommand,
    ) -> Result<bool, ReadRowError> {
        let now = self.now;
        if let TieringChange::Propose(address) = change {
            let is_free = self.tier.as_ref().is_none_or(|tier| !tier.is_in_use());
            if is_free {
                self.tier = Some(BucketTier { id, address, since: now, ..BucketTier::default() });
            }
            return Ok(is_free);
        }
        let Some(tier) = self.tier.as_mut().filter(|tier| tier.id == id) else { return Ok(false) };
        match (change, tier.phase) {
            (TieringChange::Report(since, report), _) if since == tier.since => {
                tier.reports.retain(|other| other.node != report.node);
                tier.reports.push(report);
                tier.reports.drain(..tier.reports.len().saturating_sub(REPORTS_MAX));
            }
            (TieringChange::BeginMove { folder: dir, id, address }, TierPhase::Attached) if id != tier.id => {
                tier.ask_anew(TierPhase::Attached, now);
                tier.change_history(RestorePointHistoryChange::Keep, now);
                tier.tenure
                    .get_or_insert(BucketPrefixClaim { folder: dir, ..BucketPrefixClaim::default() })
                    .destination = Some((id, address));
            }
            (TieringChange::EndMove(since), TierPhase::Attached) if since == tier.since => {
                // The move to another S3 prefix is done. Switch to the destination's attachment id, so that commands
                // from background tasks that still write to the old prefix are rejected.
                let Some(moved) = tier.moved() else { return Ok(false) };
                *tier = BucketTier { is_in_doubt: true, checkpoint_wanted: now, ..moved };
                tier.reports.iter_mut().for_each(|report| report.trouble = None);
            }
            (TieringChange::Attach(since), TierPhase::Attached) if since == tier.since && tier.is_moving() => {
                tier.ask_anew(TierPhase::Attached, now);
            }
            (TieringChange::Attach(since), TierPhase::Probing | TierPhase::Attached) if since == tier.since => {
                tier.phase = TierPhase::Attached;
            }
            (TieringChange::Attach(since), TierPhase::Detaching) if since == tier.since => {
                tier.ask_anew(TierPhase::Attached, now);
            }
            (TieringChange::BeginDetach, TierPhase::Attached) => tier.ask_anew(TierPhase::Detaching, now),
            (TieringChange::BeginDetach, TierPhase::Detaching) => {}
            (TieringChange::Detach(since), TierPhase::Probing | TierPhase::Detaching | TierPhase::Detached)
                if since == tier.since =>
            {
                let address = core::mem::take(&mut tier.address);
                self.wipe(BucketTier { id, address, since, phase: TierPhase::Detached, ..BucketTier::default() });
            }
            _ if tier.is_moving() => return Ok(false),
            (TieringChange::MarkDamaged(pack), TierPhase::Attached | TierPhase::Detaching) => {
                return self.change_pack(dag, pack, |pack, _| Some(PackRecord { is_damaged: true, ..pack }));
            }
            (change, TierPhase::Attached) => return self.carry_out_attached(dag, change),
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn carry_out_attached(&mut self, dag: &DagRecordOverlay<'_>, change: TieringChange) -> Result<bool, ReadRowError> {
        let now = self.now;
        let Some(tier) = &mut self.tier else { return Ok(false) };
        match change {
            TieringChange::Enqueue(names, through) => {
                tier.backfill = tier.backfill.max(through);
                self.backfill(dag, &names)?;
            }
            TieringChange::Reserve { nonce, length, written, seen, time } if tier.purge_wanted <= seen => {
                let pack = PackRecord::open((tier.epoch, now, nonce), length, written, time);
                self.replace_pack(None, Some(pack));
            }
            TieringChange::TakeOver { folder: dir, holder, epoch, former, time }
                if tier.packs == 0 && !former.contains(&epoch) =>
            {
                tier.checkpoint_time = time;
                tier.change_history(RestorePointHistoryChange::Keep, now);
                tier.tenure = Some(BucketPrefixClaim { folder: dir, holder: Some(holder), destination: None });
                tier.epoch = epoch;
                tier.former = former;
                tier.checkpoint_wanted = now;
            }
            TieringChange::Inherit { id, epoch, nonce, length, written, time }
                if id > CommandPosition::ZERO && id < now =>
            {
                if self.pack(dag.view(), id)?.is_some() {
                    return Ok(false);
                }
                self.replace_pack(None, Some(PackRecord::open((epoch, id, nonce), length, written, time)));
            }
            TieringChange::Locate(pack, offsets) => return self.locate(dag, pack, offsets),
            TieringChange::Seal(pack) => return self.change_pack(dag, pack, |pack, _| Some(pack.sealed(now))),
            TieringChange::MarkChecked(pack, checked) => {
                return self.change_pack(dag, pack, |pack, _| Some(PackRecord { checked, ..pack }));
            }
            TieringChange::Condemn(pack, time) => {
                return self.change_pack(dag, pack, |pack, tier| {
                    let is_unused = pack.state == PackState::Sealed && pack.live.blocks == 0;
                    (is_unused && !tier.holds(&pack))
                        .then_some(PackRecord { state: PackState::Condemned { time }, ..pack })
                });
            }
            TieringChange::Forget(pack) => match self.pack(dag.view(), pack)? {
                Some(PackRecord { state: PackState::Open | PackState::Sealed, .. }) => return Ok(false),
                condemned => self.replace_pack(condemned, None),
            },
            TieringChange::WantPurge if tier.former.is_empty() => tier.purge_wanted = now,
            TieringChange::EndPurge(wanted) if wanted == tier.purge_wanted => tier.purged = wanted,
            TieringChange::Surveyed(epoch) if epoch == tier.epoch => tier.is_in_doubt = false,
            TieringChange::Adopt => tier.adopted.append(&mut tier.former),
            TieringChange::History(change) => return Ok(tier.change_history(change, now)),
            change => return Ok(tier.change_checkpoints(&change, now)),
        }
        Ok(true)
    }

    fn backfill(&mut self, dag: &DagRecordOverlay<'_>, names: &Names) -> Result<(), ReadRowError> {
        for name in names.as_slice() {
            if let Some(row) = dag.row(name)?
                && self.location(dag.view(), name)?.is_none()
            {
                self.enqueue(*name, row.length, CommandPosition::of(row.created.index, 0));
            }
        }
        Ok(())
    }

    /// Assigns blocks to the open pack `id`, skipping those that were deleted meanwhile. Returns false if there is no
    /// such open pack.
    fn locate(
        &mut self,
        dag: &DagRecordOverlay<'_>,
        id: CommandPosition,
        BlockOffsets(blocks): BlockOffsets,
    ) -> Result<bool, ReadRowError> {
        let view = dag.view();
        let Some(before) = self.pack(view, id)?.filter(|pack| pack.state == PackState::Open) else { return Ok(false) };
        let mut after = PackRecord { is_verified: true, ..before };
        for (name, offset) in blocks {
            let Some(row) = dag.row(&name)? else { continue };
            let location = self.location(view, &name)?;
            let needed = match location {
                Some(TierLocation::Packed { pack, .. }) if pack == id => continue,
                Some(TierLocation::Packed { needed, .. }) => {
                    // The block is moving out of another pack, which can be deleted only once a newer checkpoint
                    // exists. So mark the existing checkpoints as outdated.
                    self.outdate_checkpoints();
                    needed
                }
                Some(TierLocation::Queued { .. }) | None => self.now.index(),
            };
            if let Some(location) = location {
                self.vacate(view, name, row.length, location)?;
            }
            self.set_location(name, row.length, TierLocation::Packed { pack: id, offset, needed });
            self.count(|tier| tier.packed.add(row.length));
            after.live.add(row.length);
        }
        self.replace_pack(Some(before), Some(after));
        Ok(true)
    }

    /// Updates a pack's record. Returns false if the pack doesn't exist, or `change` returns no new record.
    fn change_pack(
        &mut self,
        dag: &DagRecordOverlay<'_>,
        id: CommandPosition,
        change: impl FnOnce(PackRecord, &BucketTier) -> Option<PackRecord>,
    ) -> Result<bool, ReadRowError> {
        let before = self.pack(dag.view(), id)?;
        let Some(after) = before.zip(self.tier.as_ref()).and_then(|(pack, tier)| change(pack, tier)) else {
            return Ok(false);
        };
        self.replace_pack(before, Some(after));
        Ok(true)
    }
}

impl PackRecord {
    fn open(
        (epoch, id, nonce): (ClusterHistoryEpoch, CommandPosition, u32),
        length: u32,
        written: BlockTotals,
        checked: u64,
    ) -> Self {
        Self {
            id,
            epoch,
            nonce,
            length,
            written,
            live: BlockTotals::default(),
            state: PackState::Open,
            changed: id,
            dead_since: None,
            is_verified: false,
            is_damaged: false,
            checked,
        }
    }

    fn sealed(self, now: CommandPosition) -> Self {
        if self.state != PackState::Open {
            return self;
        }
        // If the pack has fewer live blocks than were written to it, the others may have been deleted even before the
        // pack was reserved. So assume that it has contained deleted data since its reservation, whose position is the
        // pack's id.
        let dead_since = (self.live != self.written).then_some(self.id);
        Self { state: PackState::Sealed, changed: now, dead_since, ..self }
    }
}

impl BucketTier {
    fn ask_anew(&mut self, phase: TierPhase, now: CommandPosition) {
        self.phase = phase;
        self.since = now;
        self.reports = Vec::new();
        self.tenure.iter_mut().for_each(|tenure| tenure.destination = None);
    }

    /// Applies `change` if it concerns checkpoints. Returns whether it was applied.
    fn change_checkpoints(&mut self, change: &TieringChange, now: CommandPosition) -> bool {
        use CheckpointState::{Complete, Dropped, Open, Published};
        match *change {
            TieringChange::WantCheckpoint => self.checkpoint_wanted = now,
            TieringChange::BeginCheckpoint(time) if self.checkpoints.len() < CHECKPOINTS_MAX => {
                self.checkpoint_time = time.max(self.checkpoint_time.saturating_add(1));
                let time = self.checkpoint_time;
                let epoch = self.epoch;
                self.checkpoints.push(Checkpoint {
                    begun: now,
                    through: CommandPosition(u64::MAX),
                    time,
                    epoch,
                    state: Open,
                });
            }
            TieringChange::CompleteCheckpoint(begun, through) => {
                let Some(checkpoint) = self.checkpoint(begun, &[Open, Complete]) else { return false };
                checkpoint.state = Complete;
                checkpoint.through = through;
            }
            TieringChange::PublishCheckpoint(begun) => {
                let Some(checkpoint) = self.checkpoint(begun, &[Complete, Published]) else { return false };
                checkpoint.state = Published;
            }
            TieringChange::DropCheckpoint(begun) => {
                // Drop a complete or published checkpoint only if a newer one is published. A delayed manifest upload
                // could otherwise make the dropped checkpoint the newest in the bucket.
                let has_successor = self.published().any(|other| begun < other.begun);
                let states: &[_] = if has_successor { &[Open, Complete, Published, Dropped] } else { &[Open, Dropped] };
                let Some(checkpoint) = self.checkpoint(begun, states) else { return false };
                checkpoint.state = Dropped;
            }
            TieringChange::ForgetCheckpoint(begun) => {
                self.checkpoints.retain(|checkpoint| checkpoint.begun != begun || checkpoint.state != Dropped);
            }
            _ => return false,
        }
        true
    }

    /// Applies `change` to the restore points. Returns whether it was applied.
    fn change_history(&mut self, change: RestorePointHistoryChange, now: CommandPosition) -> bool {
        let next_time = self.checkpoint_time.saturating_add(1);
        let latest = self.published().find(|it| it.time == self.checkpoint_time).map(|it| it.begun);
        if change == RestorePointHistoryChange::Keep {
            let start = RestorePoint::new(now, next_time, next_time);
            self.history.get_or_insert_with(|| RestorePointHistory {
                oldest: start,
                begun: start,
                ..RestorePointHistory::default()
            });
        }
        let Some(history) = &mut self.history else { return false };
        match change {
            RestorePointHistoryChange::Keep => {}
            RestorePointHistoryChange::Want => history.wanted = now,
            RestorePointHistoryChange::SetStopping(node, is_stopping) => history.set_stopping(node, is_stopping),
            RestorePointHistoryChange::Begin(time, base) if history.begun.base <= base => {
                self.checkpoint_time = time.max(next_time);
                history.begun = RestorePoint::new(now, self.checkpoint_time, base);
            }
            RestorePointHistoryChange::Share(begun, base) if history.begun.base <= base && latest == Some(begun) => {
                history.begun = RestorePoint::new(begun, self.checkpoint_time, base);
            }
            RestorePointHistoryChange::Publish(begun) if begun == history.begun.stamp => history.newest = history.begun,
            RestorePointHistoryChange::Expire(point)
                if (history.oldest.time..=history.newest.time).contains(&point.time) =>
            {
                history.oldest = point;
            }
            _ => return false,
        }
        true
    }

    fn checkpoint(&mut self, begun: CommandPosition, states: &[CheckpointState]) -> Option<&mut Checkpoint> {
        self.checkpoints.iter_mut().find(|checkpoint| checkpoint.begun == begun && states.contains(&checkpoint.state))
    }
}
