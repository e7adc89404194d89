//! The checks of one node's catalog, block store and limits.

use core::ops::Range;
use std::sync::Arc;

use blockraft_blocks::{DeleteOutcome, Multihash};
use blockraft_catalog::tiering::TierPhase;
use blockraft_catalog::{AnyOutcome, CatalogState, DagOutcome, RecordedOutcome};
use blockraft_driver::status::DriverStatus;
use blockraft_node_core::keeper::KeeperCatalog;
use blockraft_node_core::member::inline_pending::PendingInlineBlocks;
use blockraft_node_core::payloads::ExchangeStatus;
use blockraft_node_core::payloads::message::{self, ExchangeMessage};
use blockraft_types::{Entry, EntryKind, LogIndex, Position, Term};

use crate::block_disk::BlockDisk;
use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::invariant::Invariant;
use crate::node_index::node_at;
use crate::oracle::{News, Presence};
use crate::owner_audit::check_owners;
use crate::pin_audit::PinAudit;
use crate::real::coverage;
use crate::upkeep::setting_audit::check_setting;

#[derive(Debug)]
pub(crate) struct ReplicaChecks {
    pub(crate) node_index: usize,
    pub(crate) rows: KeeperCatalog,
    pub(crate) blocks: BlockDisk,
    pub(crate) inline: Arc<PendingInlineBlocks>,
}

impl ReplicaChecks {
    /// Checks the entries that the node has just applied, in `own_term`.
    pub(crate) fn applied(
        &self,
        env: &mut Environment,
        own_term: Term,
        entries: &[Entry],
        outputs: &[Vec<AnyOutcome>],
    ) {
        let ends_pin = |outcome: &AnyOutcome| {
            matches!(outcome, AnyOutcome::Dag(DagOutcome::PinComplete | DagOutcome::PinReleased))
        };
        if outputs.iter().flatten().any(ends_pin) {
            self.audit_pins(env, None);
        }
        let is_dag = |outcome: &AnyOutcome| matches!(outcome, AnyOutcome::Dag(_));
        if env.upkeep.is_some() && outputs.iter().flatten().any(is_dag) {
            env.check(PinAudit::check_mfs(&self.rows));
        }
        let is_first = (env.oracle.len() as u64) < self.index().0;
        let clocks = env.upkeep.as_ref().and_then(|upkeep| upkeep.clocks);
        for (entry, output) in entries.iter().zip(outputs) {
            let position = entry.head.position;
            let Position { term, index } = position;
            let outcomes: Vec<RecordedOutcome> = output.iter().map(|outcome| outcome.settled(position)).collect();
            env.trace.take(&[42, self.node_index as u64, index.0, term.0]);
            if outcomes.iter().any(|settled| settled.position.index <= env.shadows.snapshot(self.node_index)) {
                env.meet(CoveragePoint::SessionCarried);
            }
            let brings = matches!(entry.head.kind, EntryKind::Membership(_));
            let before = brings.then(|| env.oracle.membership().clone());
            match env.oracle.applied(self.node_index, own_term, entry, &outcomes) {
                Ok(News::First) => {
                    if let Some(before) = before {
                        env.changed(&before);
                    }
                    env.committed(self.node_index, own_term, entry.head.position, entry.head.chain);
                    env.check_upkeep();
                    coverage::count_entry(env, entry, &outcomes);
                    if let Some((clocks, expiry)) = clocks.zip(env.oracle.tenancy.expired.take()) {
                        env.check(clocks.check(expiry, env.now, env.oracle.membership()));
                    }
                }
                Ok(News::Known) => {}
                Err((invariant, what)) => env.violation(invariant, what),
            }
            let verdict = env.oracle.check_dag_outcomes(self.node_index, position, output);
            env.check(verdict);
            env.check_cold_entry(self.node_index, entry, output);
            for mark in env.oracle.take_coverage() {
                env.meet(mark);
            }
        }
        if let Some(upkeep) = &env.upkeep
            && clocks.is_some()
            && outputs.iter().flatten().any(is_dag)
        {
            env.check(check_setting(&upkeep.library, &self.rows));
            if is_first {
                env.check(check_owners(&env.oracle, &self.rows));
            }
        }
    }

    /// Checks the snapshot that the node has just installed.
    pub(crate) fn installed(&self, env: &mut Environment) {
        let CatalogState { position, chain, .. } = self.rows.state();
        env.meet(CoveragePoint::Installed);
        env.check(env.oracle.check_installed(self.node_index, position, chain));
        self.audit_pins(env, Some(CoveragePoint::InstalledAmidPin));
        env.shadows.installed(self.node_index, position.index);
        self.check_copies(env, "after a snapshot");
    }

    /// Checks the gradual pins of the catalog, and meets `half_done` if a pin is half done.
    pub(crate) fn audit_pins(&self, env: &mut Environment, half_done: Option<CoveragePoint>) {
        if !env.oracle.pins().is_used() {
            return;
        }
        match (PinAudit::checked(&self.rows), half_done) {
            (Ok(audit), Some(mark)) if audit.is_half_done() => env.meet(mark),
            (Ok(_), _) => {}
            (Err((invariant, what)), _) => env.violation(invariant, format!("node {}: {what}", self.node_index + 1)),
        }
    }

    /// The committed entries that the log lacks. A node with a full store learns their effects from snapshot chunks.
    pub(crate) fn lacked(&self, env: &Environment) -> Range<u64> {
        let committed = env.oracle.links(LogIndex(u64::MAX));
        let held = committed.partition_point(|(at, chain)| env.shadows.holds(self.node_index, *at, *chain));
        held as u64 + 1..committed.len() as u64 + 1
    }

    /// Whether a state in `lacked` that is still beyond the log needs no copy of the block.
    pub(crate) fn is_superseded(&self, env: &Environment, name: &Multihash, lacked: Range<u64>) -> bool {
        let committed = env.oracle.links(LogIndex(lacked.end));
        let held = committed.partition_point(|(at, chain)| env.shadows.holds(self.node_index, *at, *chain));
        let reached = self.index().max(LogIndex(held as u64));
        let mut lacked = lacked.map(LogIndex).filter(|index| reached < *index);
        lacked.any(|index| {
            env.oracle.presence_at(name, index) == Presence::Absent
                || env.bucket.as_ref().is_some_and(|bucket| bucket.model.was_packed_by(name, index))
        })
    }

    /// Removes a block. Entries and rows may name the block only if a committed state beyond the log lacks the block,
    /// or has the block in a pack.
    pub(crate) fn remove(&self, env: &mut Environment, name: &Multihash, is_superseded: bool) -> DeleteOutcome {
        let object = |env: &mut Environment, what| {
            if is_superseded { env.meet(CoveragePoint::Shed) } else { env.violation(Invariant::ReclaimOnlyDead, what) }
        };
        // A rolled-back log names fewer blocks than its shadow.
        if let Some(position) = env.shadows.names(self.node_index, name)
            && !env.high_water_model.is_rolled_back(self.node_index)
        {
            let what = format!("node {} removes {name}, which entry {position} of its log names", self.node_index + 1);
            object(env, what);
        }
        let is_packed = self.is_packed(name);
        // A block may be put again, inlined in the log, during its removal: it is then stored again from the log.
        if env.oracle.presence_at(name, self.index()) == Presence::Present
            && env.shadows.carries(self.node_index, name).is_none()
            && !is_packed
        {
            let what = format!("node {} removes {name}, which has a row at {}", self.node_index + 1, self.index());
            object(env, what);
        }
        if !self.blocks.remove(name) {
            return DeleteOutcome::Absent;
        }
        env.meet(if is_packed { CoveragePoint::Evicted } else { CoveragePoint::Reclaimed });
        DeleteOutcome::Deleted
    }

    /// Whether the node's catalog has the block in a pack.
    fn is_packed(&self, name: &Multihash) -> bool {
        self.rows.located(name).is_ok_and(|located| located.is_some())
    }

    /// The command that ended the last attachment, unless the node's catalog has another one since.
    pub(crate) fn detachment(&self, env: &Environment) -> Option<u64> {
        env.bucket.as_ref()?;
        self.rows.tier().ok()?.value.filter(|tier| tier.phase == TierPhase::Detached).map(|tier| tier.since.0)
    }

    /// Demands that a member has a copy of every block outside of packs, unless the block was deleted since.
    pub(crate) fn check_copies(&self, env: &mut Environment, occasion: &str) {
        if env.bucket.is_none() || env.oracle.membership().incarnation(node_at(self.node_index)).is_none() {
            return;
        }
        let unchanged = env.oracle.unchanged(self.index(), LogIndex(u64::MAX));
        let present = unchanged.filter(|(_, presence)| *presence == Presence::Present).map(|(name, _)| name);
        let lacking: Vec<Multihash> =
            present.filter(|name| !self.blocks.has(name) && !self.inline.holds(name)).collect();
        match lacking.iter().find(|name| !self.is_packed(name)) {
            Some(name) => {
                let what = format!("node {} has neither a copy nor a place of {name} {occasion}", self.node_index + 1);
                env.violation(Invariant::RowsHaveBytes, what);
            }
            None if lacking.is_empty() => {}
            None => env.meet(CoveragePoint::ThinSnapshot),
        }
    }

    fn index(&self) -> LogIndex {
        self.rows.state().position.index
    }
}

/// Checks that every queue is within its limit.
pub(crate) fn check_bounds(env: &mut Environment, node_index: usize, driver: &DriverStatus, status: &ExchangeStatus) {
    if driver.held_appends > 0 {
        env.meet(CoveragePoint::GateHeld);
    }
    let bounds = &status.bounds;
    let one = env.parameters.block_bytes_max;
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
    if let Some((what, value, bound)) = holds.into_iter().find(|(_, value, bound)| value > bound) {
        let what = format!("node {} has {value} {what}, and {bound} are the most", node_index + 1);
        env.violation(Invariant::Bounds, what);
    }
}

/// A node may report a payload as durable only if its disk has it.
pub(crate) fn check_receipt(env: &mut Environment, node_index: usize, blocks: &BlockDisk, message: &ExchangeMessage) {
    if let ExchangeMessage::Receipt(receipt) = message
        && receipt.verdict == message::PayloadPushResult::Durable
        && !blocks.has(&receipt.name)
    {
        let what = format!("node {} gives a receipt for {} that it hasn't", node_index + 1, receipt.name);
        env.violation(Invariant::PromisesAreDurable, what);
    }
}
