//! The committed records of the bucket, from a catalog that applies every entry and suffers no fault.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_catalog::dump::DumpPage;
use blockraft_catalog::tiering::{
    BucketTier, PackRecord, RestorePointHistoryChange, TierLocation, TierPhase, TieringChange,
};
use blockraft_catalog::{
    AnyCommand, AnyOutcome, Catalog, DagCommand, DagOutcome, MemoryTable, PinStepLimits, SessionLimits, Table, batch,
};
use blockraft_node_core::tiering::{BucketPrefix, TieringCatalog};
use blockraft_types::{ChainDigest, Entry, LogIndex, Membership};

use crate::bucket::audit::{Audit, content, packs};
use crate::bucket::objects::Objects;
use crate::coverage::{Coverage, CoveragePoint};
use crate::invariant::{Invariant, Verdict, demand};
use crate::node_index::{CLUSTER, GROUP};
use crate::oracle::Oracle;

#[derive(Debug)]
pub(crate) struct BucketModel {
    catalog: Catalog<Arc<dyn Table>>,
    pub(crate) rows: TieringCatalog,
    pub(crate) tier: Option<BucketTier>,
    /// The outcomes of the entries with commands for the bucket.
    outcomes: BTreeMap<LogIndex, Vec<AnyOutcome>>,
    /// The entry that first gave each block a location in a pack.
    first_packed: BTreeMap<Multihash, LogIndex>,
    /// The orphans and the number of landings at the last request for a purge.
    before_purge: (Vec<(String, u64)>, u64),
    /// See [`Audit::states`].
    states: BTreeMap<LogIndex, Vec<DumpPage>>,
    /// See [`Audit::published`].
    published: BTreeSet<u64>,
}

/// All records of a bucket in a catalog.
pub(crate) type Records = (Option<BucketTier>, Vec<PackRecord>, Vec<Option<TierLocation>>);

impl BucketModel {
    pub(crate) fn new(genesis: &Membership, sessions: SessionLimits, steps: PinStepLimits) -> Self {
        let table: Arc<dyn Table> = Arc::new(MemoryTable::new());
        let chain = ChainDigest::genesis(CLUSTER, GROUP, genesis);
        let mut catalog = Catalog::open(table, GROUP, chain).expect("an empty table in memory opens");
        catalog.limit_sessions(sessions);
        catalog.limit_steps(steps);
        let outcomes = BTreeMap::new();
        let first_packed = BTreeMap::new();
        Self {
            rows: catalog.reader(),
            catalog,
            tier: None,
            outcomes,
            first_packed,
            before_purge: (Vec::new(), 0),
            states: BTreeMap::new(),
            published: BTreeSet::new(),
        }
    }

    /// `None` unless a bucket is in use.
    pub(crate) fn audit<'a>(&'a self, objects: &'a Objects) -> Option<Audit<'a>> {
        let tier = self.tier.as_ref().filter(|tier| tier.is_in_use())?;
        let Self { rows, states, published, .. } = self;
        Some(Audit { rows, tier, prefix: BucketPrefix::name(CLUSTER, tier.id), objects, states, published })
    }

    /// Applies and checks the next committed entry, which the oracle has already.
    pub(crate) fn apply(
        &mut self,
        entry: &Entry,
        (oracle, objects): (&Oracle, &Objects),
        coverage: &mut Coverage,
    ) -> Verdict {
        let applied = self.catalog.apply(core::slice::from_ref(entry), |_| None);
        let applied = applied.map_err(|error| (Invariant::StateMachineSafety, error.to_string()))?;
        let before = core::mem::replace(&mut self.tier, self.rows.tier().ok().and_then(|tier| tier.value));
        let before = before.unwrap_or_default();
        let outcomes = applied.into_iter().flat_map(|entry| entry.outcomes);
        let outcomes: Vec<AnyOutcome> = outcomes.collect();
        self.note_state(entry.head.position.index);
        let is_cold = |outcome: &AnyOutcome| {
            matches!(outcome, AnyOutcome::Dag(DagOutcome::ColdDone { .. } | DagOutcome::ColdRefused))
        };
        if !outcomes.iter().any(is_cold) {
            return Ok(());
        }
        self.outcomes.insert(entry.head.position.index, outcomes.clone());
        for (request, outcome) in batch::decode(&entry.body).unwrap_or_default().into_iter().zip(outcomes) {
            let AnyCommand::Dag(DagCommand::Cold(command)) = request.command else { continue };
            if outcome != AnyOutcome::Dag(DagOutcome::ColdRefused) {
                if let TieringChange::Locate(pack, _) = command.change {
                    for block in self.rows.contents(Some(pack), None).map(|page| page.value).unwrap_or_default() {
                        self.first_packed.entry(block.name).or_insert(entry.head.position.index);
                    }
                }
                self.mark_of(&command.change, &before).into_iter().for_each(|mark| coverage.meet(mark));
                self.check(&command.change, &before, (oracle, objects))?;
            } else if matches!(command.change, TieringChange::Locate(..)) {
                coverage.meet(CoveragePoint::NodeIndicesRefused);
            }
        }
        Ok(())
    }

    fn note_state(&mut self, index: LogIndex) {
        let Some(history) = self.tier.as_ref().and_then(|tier| tier.history) else {
            self.published.clear();
            return self.states.clear();
        };
        self.published.insert(history.newest.time);
        let state = content(self.rows.export().and_then(|export| export.dump().collect()).unwrap_or_default());
        if self.states.values().next_back() != Some(&state) {
            self.states.insert(index, state);
        }
    }

    /// Whether the block got a location in a pack at `index` or before.
    pub(crate) fn was_packed_by(&self, name: &Multihash, index: LogIndex) -> bool {
        self.first_packed.get(name).is_some_and(|first| *first <= index)
    }

    /// Checks a member's outcomes of an entry.
    pub(crate) fn check_outcomes(&self, node: usize, index: LogIndex, said: &[AnyOutcome]) -> Verdict {
        let Some(known) = self.outcomes.get(&index) else { return Ok(()) };
        demand(known == said, Invariant::StateMachineSafety, || {
            format!("node {} finds {said:?} at {index}, not {known:?}", node + 1)
        })
    }

    fn check(
        &mut self,
        change: &TieringChange,
        before: &BucketTier,
        (oracle, objects): (&Oracle, &Objects),
    ) -> Verdict {
        let Some(audit) = self.audit(objects) else { return Ok(()) };
        match change {
            TieringChange::Locate(..) => audit.check_locations(),
            TieringChange::PublishCheckpoint(_) | TieringChange::History(RestorePointHistoryChange::Publish(_)) => {
                audit.check_checkpoints()
            }
            TieringChange::EndPurge(_) if before.purged < audit.tier.purged => {
                // With a new request in the same entry, the notes about the old request may be gone.
                let is_last = audit.tier.purged == audit.tier.purge_wanted;
                if is_last { audit.check_purge(oracle, &self.before_purge.0, self.before_purge.1) } else { Ok(()) }
            }
            TieringChange::WantPurge => {
                self.before_purge = (audit.orphans(), objects.landings);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn mark_of(&self, change: &TieringChange, before: &BucketTier) -> Option<CoveragePoint> {
        let after = self.tier.as_ref()?;
        Some(match (change, before.phase) {
            (TieringChange::Attach(_), TierPhase::Probing) if self.rows.state().blocks > 0 => {
                CoveragePoint::AttachedOverBlocks
            }
            (TieringChange::Attach(_), TierPhase::Detaching) => CoveragePoint::DetachmentCancelled,
            (TieringChange::Detach(_), TierPhase::Detaching) => CoveragePoint::Detached,
            (TieringChange::Locate(..), _) if after.damaged_packs < before.damaged_packs => CoveragePoint::PackHealed,
            (TieringChange::Locate(..), _) if after.queued.blocks < before.queued.blocks => CoveragePoint::Packed,
            (TieringChange::Locate(pack, _), _) if self.rows.pack(*pack).ok()?.value?.live.blocks > 0 => {
                CoveragePoint::Repacked
            }
            (TieringChange::Forget(_), _) => CoveragePoint::PackRemoved,
            (TieringChange::PublishCheckpoint(_), _) => CoveragePoint::CheckpointPublished,
            (TieringChange::History(RestorePointHistoryChange::Expire(point)), _) if point.base < point.time => {
                CoveragePoint::PointsExpired
            }
            (TieringChange::EndPurge(_), _) => CoveragePoint::Purged,
            _ => return None,
        })
    }
}

/// The records of the bucket, with the locations of these blocks.
pub(crate) fn records(rows: &TieringCatalog, names: &[Multihash]) -> Records {
    let locations = names.iter().map(|name| rows.location(name).ok()?.value).collect();
    (rows.tier().ok().and_then(|tier| tier.value), packs(rows), locations)
}
