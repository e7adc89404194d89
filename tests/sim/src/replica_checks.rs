//! The checks of one node's catalog, block store and limits.

use core::ops::Range;
use std::sync::Arc;

use blockraft_blocks::{DeleteOutcome, Multihash};
use blockraft_catalog::tiering::TierPhase;
use blockraft_catalog::{AnyOutcome, CatalogState, DagOutcome, RecordedOutcome};
use blockraft_driver::status::DriverStatus;
use blockraft_node_core::keeper::KeeperCatalog;
use blockraft_node_core::member::inline_pending::InlinePending;
use blockraft_node_core::payloads::ExchangeStatus;
use blockraft_node_core::payloads::message::{self, ExchangeMessage};
use blockraft_types::{Entry, EntryKind, LogIndex, Position, Term};

use crate::block_disk::BlockDisk;
use crate::invariant::Invariant;
use crate::coverage::CoveragePoint;
use crate::oracle::{News, Presence};
use crate::owner_audit::judge_owners;
use crate::pin_audit::PinAudit;
use crate::node_index::node_at;
use crate::real::coverage;
use crate::environment::Environment;
use crate::upkeep::setting_audit::judge_setting;

#[derive(Debug)]
pub(crate) struct ReplicaChecks {
    pub(crate) place: usize,
    pub(crate) rows: KeeperCatalog,
    pub(crate) blocks: BlockDisk,
    pub(crate) inline: Arc<InlinePending>,
}

impl ReplicaChecks {
    /// Checks the entries that the node has just applied, in `own_term`.
    pub(crate) fn applied(&self, stage: &mut Environment, own_term: Term, entries: &[Entry], outputs: &[Vec<AnyOutcome>]) {
        let ends_pin = |outcome: &AnyOutcome| {
            matches!(outcome, AnyOutcome::Graph(DagOutcome::PinComplete | DagOutcome::PinReleased))
        };
        if outputs.iter().flatten().any(ends_pin) {
            self.audit_pins(stage, None);
        }
        let is_graph = |outcome: &AnyOutcome| matches!(outcome, AnyOutcome::Graph(_));
        if stage.upkeep.is_some() && outputs.iter().flatten().any(is_graph) {
            stage.judge(PinAudit::judge_folders(&self.rows));
        }
        let is_first = (stage.oracle.len() as u64) < self.index().0;
        let clocks = stage.upkeep.as_ref().and_then(|upkeep| upkeep.clocks);
        for (entry, output) in entries.iter().zip(outputs) {
            let position = entry.head.position;
            let Position { term, index } = position;
            let outcomes: Vec<RecordedOutcome> = output.iter().map(|outcome| outcome.settled(position)).collect();
            stage.trace.take(&[42, self.place as u64, index.0, term.0]);
            if outcomes.iter().any(|settled| settled.position.index <= stage.shadows.snapshot(self.place)) {
                stage.meet(CoveragePoint::SessionCarried);
            }
            let brings = matches!(entry.head.kind, EntryKind::Membership(_));
            let before = brings.then(|| stage.oracle.membership().clone());
            match stage.oracle.applied(self.place, own_term, entry, &outcomes) {
                Ok(News::First) => {
                    if let Some(before) = before {
                        stage.changed(&before);
                    }
                    stage.committed(self.place, own_term, entry.head.position, entry.head.chain);
                    stage.judge_upkeep();
                    coverage::count_entry(stage, entry, &outcomes);
                    if let Some((clocks, expiry)) = clocks.zip(stage.oracle.tenancy.expired.take()) {
                        stage.judge(clocks.judge(expiry, stage.now, stage.oracle.membership()));
                    }
                }
                Ok(News::Known) => {}
                Err((law, what)) => stage.breach(law, what),
            }
            let verdict = stage.oracle.judge_graph_outcomes(self.place, position, output);
            stage.judge(verdict);
            stage.judge_cold_entry(self.place, entry, output);
            for mark in stage.oracle.take_marks() {
                stage.meet(mark);
            }
        }
        if let Some(upkeep) = &stage.upkeep
            && clocks.is_some()
            && outputs.iter().flatten().any(is_graph)
        {
            stage.judge(judge_setting(&upkeep.library, &self.rows));
            if is_first {
                stage.judge(judge_owners(&stage.oracle, &self.rows));
            }
        }
    }

    /// Checks the snapshot that the node has just installed.
    pub(crate) fn installed(&self, stage: &mut Environment) {
        let CatalogState { position, chain, .. } = self.rows.state();
        stage.meet(CoveragePoint::Installed);
        stage.judge(stage.oracle.judge_installed(self.place, position, chain));
        self.audit_pins(stage, Some(CoveragePoint::InstalledAmidPin));
        stage.shadows.installed(self.place, position.index);
        self.judge_copies(stage, "after a snapshot");
    }

    /// Judges the gradual pins of the catalog, and meets `half_done` if a pin is half done.
    pub(crate) fn audit_pins(&self, stage: &mut Environment, half_done: Option<CoveragePoint>) {
        if !stage.oracle.pins().is_used() {
            return;
        }
        match (PinAudit::judged(&self.rows), half_done) {
            (Ok(audit), Some(mark)) if audit.is_half_done() => stage.meet(mark),
            (Ok(_), _) => {}
            (Err((law, what)), _) => stage.breach(law, format!("node {}: {what}", self.place + 1)),
        }
    }

    /// The committed entries that the log lacks. A node with a full store learns their effects from snapshot chunks.
    pub(crate) fn lacked(&self, stage: &Environment) -> Range<u64> {
        let committed = stage.oracle.links(LogIndex(u64::MAX));
        let held = committed.partition_point(|(at, chain)| stage.shadows.holds(self.place, *at, *chain));
        held as u64 + 1..committed.len() as u64 + 1
    }

    /// Whether a state in `lacked` that is still beyond the log needs no copy of the block.
    pub(crate) fn is_superseded(&self, stage: &Environment, name: &Multihash, lacked: Range<u64>) -> bool {
        let committed = stage.oracle.links(LogIndex(lacked.end));
        let held = committed.partition_point(|(at, chain)| stage.shadows.holds(self.place, *at, *chain));
        let reached = self.index().max(LogIndex(held as u64));
        let mut lacked = lacked.map(LogIndex).filter(|index| reached < *index);
        lacked.any(|index| {
            stage.oracle.presence_at(name, index) == Presence::Absent
                || stage.bucket.as_ref().is_some_and(|bucket| bucket.truth.was_packed_by(name, index))
        })
    }

    /// Removes a block. Entries and rows may name the block only if a committed state beyond the log lacks the block,
    /// or has the block in a pack.
    pub(crate) fn remove(&self, stage: &mut Environment, name: &Multihash, is_superseded: bool) -> DeleteOutcome {
        let object = |stage: &mut Environment, what| {
            if is_superseded { stage.meet(CoveragePoint::Shed) } else { stage.breach(Invariant::ReclaimOnlyDead, what) }
        };
        // A rolled-back log names fewer blocks than its shadow.
        if let Some(position) = stage.shadows.names(self.place, name)
            && !stage.testimony.is_on_trial(self.place)
        {
            let what = format!("node {} removes {name}, which entry {position} of its log names", self.place + 1);
            object(stage, what);
        }
        let is_packed = self.is_packed(name);
        // A block may be put again, inlined in the log, during its removal: it is then stored again from the log.
        if stage.oracle.presence_at(name, self.index()) == Presence::Present
            && stage.shadows.carries(self.place, name).is_none()
            && !is_packed
        {
            let what = format!("node {} removes {name}, which has a row at {}", self.place + 1, self.index());
            object(stage, what);
        }
        if !self.blocks.remove(name) {
            return DeleteOutcome::Absent;
        }
        stage.meet(if is_packed { CoveragePoint::Evicted } else { CoveragePoint::Reclaimed });
        DeleteOutcome::Deleted
    }

    /// Whether the node's catalog has the block in a pack.
    fn is_packed(&self, name: &Multihash) -> bool {
        self.rows.located(name).is_ok_and(|located| located.is_some())
    }

    /// The command that ended the last attachment, unless the node's catalog has another one since.
    pub(crate) fn detachment(&self, stage: &Environment) -> Option<u64> {
        stage.bucket.as_ref()?;
        self.rows.tier().ok()?.value.filter(|tier| tier.phase == TierPhase::Detached).map(|tier| tier.since.0)
    }

    /// Demands that a member has a copy of every block outside of packs, unless the block was deleted since.
    pub(crate) fn judge_copies(&self, stage: &mut Environment, occasion: &str) {
        if stage.bucket.is_none() || stage.oracle.membership().incarnation(node_at(self.place)).is_none() {
            return;
        }
        let unchanged = stage.oracle.unchanged(self.index(), LogIndex(u64::MAX));
        let present = unchanged.filter(|(_, presence)| *presence == Presence::Present).map(|(name, _)| name);
        let lacking: Vec<Multihash> =
            present.filter(|name| !self.blocks.has(name) && !self.inline.holds(name)).collect();
        match lacking.iter().find(|name| !self.is_packed(name)) {
            Some(name) => {
                let what = format!("node {} has neither a copy nor a place of {name} {occasion}", self.place + 1);
                stage.breach(Invariant::RowsHaveBytes, what);
            }
            None if lacking.is_empty() => {}
            None => stage.meet(CoveragePoint::ThinSnapshot),
        }
    }

    fn index(&self) -> LogIndex {
        self.rows.state().position.index
    }
}

/// Checks that every queue is within its limit.
pub(crate) fn judge_bounds(stage: &mut Environment, place: usize, driver: &DriverStatus, status: &ExchangeStatus) {
    if 0 < driver.held_appends {
        stage.meet(CoveragePoint::GateHeld);
    }
    let bounds = &status.bounds;
    let one = stage.weather.block_bytes_max;
    let lanes = status.lanes.iter().map(|lane| lane.bytes).max().unwrap_or(0);
    let staged_max =
        bounds.staged_bytes_max + bounds.put_bytes_max + bounds.arriving_bytes_max + one * bounds.gate_names_max as u64;
    let holds = [
        ("puts", status.puts as u64, bounds.puts_max as u64),
        ("bytes of puts", status.put_bytes, bounds.put_bytes_max + one),
        ("bytes on a lane", lanes, bounds.lane_bytes_max.max(one)),
        ("fetches for the gate", status.gate_fetches as u64, bounds.gate_fetches_max as u64),
        ("bytes fetched for the gate", status.gate_fetch_bytes, bounds.gate_fetch_bytes_max.max(one)),
        ("other fetches", status.other_fetches as u64, bounds.other_fetches_max as u64),
        ("other bytes fetched", status.other_fetch_bytes, bounds.other_fetch_bytes_max.max(one)),
        ("waiting proposals", status.proposals_waiting as u64, bounds.proposals_max as u64),
        ("serves", status.serves as u64, bounds.serves_max as u64),
        ("staged bytes", status.staged_bytes, staged_max),
        ("reclaims", status.reclaims as u64, (bounds.reclaims_max + bounds.sweep_page) as u64),
        ("repairs", status.repairs as u64, bounds.repairs_max as u64),
    ];
    if let Some((what, value, bound)) = holds.into_iter().find(|(_, value, bound)| bound < value) {
        let what = format!("node {} has {value} {what}, and {bound} are the most", place + 1);
        stage.breach(Invariant::Bounds, what);
    }
}

/// A node may report a payload as durable only if its disk has it.
pub(crate) fn judge_receipt(stage: &mut Environment, place: usize, blocks: &BlockDisk, message: &ExchangeMessage) {
    if let ExchangeMessage::Receipt(receipt) = message
        && receipt.verdict == message::PushVerdict::Durable
        && !blocks.has(&receipt.name)
    {
        let what = format!("node {} gives a receipt for {} that it hasn't", place + 1, receipt.name);
        stage.breach(Invariant::PromisesAreDurable, what);
    }
}
