//! Checks of stored data: block presence, the scrub and the catalog audit.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{Codec, Multihash};
use blockraft_catalog::audit::DagCheck;
use blockraft_catalog::{
    BlockRecord, CatalogReader, DagCommand, DagNodeId, DagOutcome, MissingDagNode, MissingDagNodePart, PinId, PinMode,
    PinRoot, ReferenceChange,
};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::{CatalogAudit, CatalogAuditScope, ScrubCursor, StoreHealth};
use blockraft_types::{LogIndex, NodeId, Position};
use futures::future::{BoxFuture, join_all};
use tokio::time::Instant;

use crate::audit::records::AuditRecords;
use crate::node::Node;
use crate::pins::dag::{MISSING_MAX, PinError};
use crate::read::read_error::ReadError;
use crate::read_response::{ListPage, ReadResponse};
use crate::scrub::checkpoint::ScrubCheckpoint;
use crate::scrub::control::ScrubRun;
use crate::scrub::file_check::DeletedFileCheck;
use crate::scrub::state::{BlockCopyHealth, ScrubPolicy, ScrubStatus, now};

// The presence check: a block that the catalog lists is present unless it is known to be lost.
//
// A block is lost if this node has no good copy, and neither the bucket nor a member has supplied one. Only the blocks
// on the scrub's list of unrepairable blocks are examined, so the check reads nothing while that list is empty.
impl Node {
    /// Whether the block is present. A [lost](Self::stat) block isn't.
    ///
    /// # Errors
    /// As [`get`](Self::get), without reading the bytes.
    pub async fn has(&self, multihash: Multihash, consistency: Consistency) -> Result<ReadResponse<bool>, ReadError> {
        let ReadResponse { value, position } = self.stat(multihash, consistency).await?;
        Ok(ReadResponse { value: value.is_some(), position })
    }

    /// Whether blocks are present, all as of one moment.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn has_many(
        &self,
        multihashes: &[Multihash],
        consistency: Consistency,
    ) -> Result<ReadResponse<Vec<bool>>, ReadError> {
        let ReadResponse { value, position } = self.stat_many(multihashes, consistency).await?;
        Ok(ReadResponse { value: value.iter().map(Option::is_some).collect(), position })
    }

    /// The catalog record of a block, with its length and the entry that created or last renewed it, or `None` when it
    /// is absent or lost.
    ///
    /// A block is lost while this node's copy is known to be damaged or missing, and no running member supplies a good
    /// one. Putting the block repairs it.
    ///
    /// # Errors
    /// As [`get`](Self::get), without reading the bytes.
    pub async fn stat(
        &self,
        multihash: Multihash,
        consistency: Consistency,
    ) -> Result<ReadResponse<Option<BlockRecord>>, ReadError> {
        let mut response = self.shared.reader.stat(multihash, consistency).await?;
        if self.has_lost_blocks() {
            self.hide_lost(&[multihash], core::slice::from_mut(&mut response.value), consistency).await?;
        }
        Ok(response)
    }

    /// The catalog records of several blocks, all as of one moment, with at most one read index. See
    /// [`stat`](Self::stat).
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn stat_many(
        &self,
        multihashes: &[Multihash],
        consistency: Consistency,
    ) -> Result<ReadResponse<Vec<Option<BlockRecord>>>, ReadError> {
        let mut response = self.shared.reader.stat_many(multihashes, consistency).await?;
        if self.has_lost_blocks() {
            self.hide_lost(multihashes, &mut response.value, consistency).await?;
        }
        Ok(response)
    }

    /// The catalog record of a block, even if the block is lost. For a front end that is about to read the block: the
    /// read then fails with its real cause, and not with "not found".
    ///
    /// # Errors
    /// As [`stat`](Self::stat).
    #[doc(hidden)]
    pub async fn catalog_row(
        &self,
        multihash: Multihash,
        consistency: Consistency,
    ) -> Result<Option<BlockRecord>, ReadError> {
        Ok(self.shared.reader.stat(multihash, consistency).await?.value)
    }

    /// As [`list`](Self::list), but without [lost](Self::stat) blocks. A page may be empty without being the last.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    #[doc(hidden)]
    pub async fn list_present(
        &self,
        after: Option<Multihash>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<ReadResponse<ListPage>, ReadError> {
        let mut page = self.list(after, limit, consistency).await?;
        if self.has_lost_blocks() {
            let names: Vec<Multihash> = page.value.entries.iter().map(|(name, _)| *name).collect();
            let lost = self.lost_among(names, stat_wait(consistency)).await?;
            page.value.entries.retain(|(name, _)| !lost.contains(name));
        }
        Ok(page)
    }

    /// Whether any block may be lost.
    #[doc(hidden)]
    #[must_use]
    pub fn has_lost_blocks(&self) -> bool {
        let has_any = self.shared.reader.scrub.borrow().unrepairable().next().is_some();
        // Report no lost blocks while this node has peers and its store isn't working: repairs then fail even if
        // another member has the block.
        has_any && (self.store_health() == StoreHealth::Working || !self.shared.copies.has_peers())
    }

    /// Lists up to `limit` lost blocks of a pin's DAG.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[doc(hidden)]
    pub async fn lost_blocks_of_pin(&self, pin: PinId, limit: usize) -> Result<Vec<DagNodeId>, ReadError> {
        if !self.has_lost_blocks() {
            return Ok(Vec::new());
        }
        let mut lost = Vec::new();
        for dag_node in self.unrepairable_of_pin(pin).await? {
            if lost.len() >= limit {
                break;
            }
            if self.is_lost(dag_node.multihash, Duration::ZERO).await? {
                lost.push(dag_node);
            }
        }
        Ok(lost)
    }

    /// Lists the pins whose DAG includes a lost block. For listings, where one check per pin would cost too much.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[doc(hidden)]
    pub async fn pins_with_lost_blocks(&self) -> Result<BTreeSet<PinId>, ReadError> {
        if !self.has_lost_blocks() {
            return Ok(BTreeSet::new());
        }
        let names: Vec<Multihash> = self.shared.reader.scrub.borrow().unrepairable().copied().collect();
        let lost = self.lost_among(names, Duration::ZERO).await?;
        let pins = self.shared.reader.read_aside(move |rows| {
            let mut pins = BTreeSet::new();
            for multihash in lost {
                let mut after = None;
                loop {
                    let page = rows.holders(&multihash, after, LIST_LIMIT_MAX)?.value;
                    pins.extend(page.items.into_iter().map(|(id, _)| id));
                    after = page.next;
                    if after.is_none() {
                        break;
                    }
                }
            }
            Ok(pins)
        });
        pins.await
    }

    /// Fails with [`PinError::Incomplete`] if a pin that was complete at `position` includes lost blocks. Doesn't
    /// traverse the DAG.
    pub(crate) fn check_pin_intact(&self, pin: PinId, position: Position) -> BoxFuture<'_, Result<(), PinError>> {
        Box::pin(async move {
            if !self.has_lost_blocks() {
                return Ok(());
            }
            let consistency = Consistency::Confirmed { at_least: position };
            self.shared.reader.look_up(consistency, CatalogReader::cluster_version).await?;
            let mut held = self.unrepairable_of_pin(pin).await?;
            // Skip the placeholders of identity CIDs: they can't be lost, since their bytes are in the CID.
            held.retain(|dag_node| !PinRoot::any(*dag_node).is_placeholder());
            let lost = self.lost_among(held.iter().map(|dag_node| dag_node.multihash).collect(), PIN_WAIT).await?;
            held.retain(|dag_node| lost.contains(&dag_node.multihash));
            held.truncate(MISSING_MAX);
            let missing = Vec::from_iter(
                held.into_iter().map(|dag_node| MissingDagNode { dag_node, lack: MissingDagNodePart::Block }),
            );
            if missing.is_empty() { Ok(()) } else { Err(PinError::Incomplete { missing, position }) }
        })
    }

    /// Lists the blocks of a pin that the scrub has recorded as unrepairable.
    async fn unrepairable_of_pin(&self, pin: PinId) -> Result<Vec<DagNodeId>, ReadError> {
        let names: Vec<Multihash> = self.shared.reader.scrub.borrow().unrepairable().copied().collect();
        let after = preceding(pin).map(|id| (id, Codec(u64::MAX)));
        let held = self.shared.reader.read_aside(move |rows| {
            let mut held = Vec::new();
            for multihash in names {
                let holds = rows.holders(&multihash, after, 1)?.value.items;
                held.extend(
                    holds.into_iter().filter(|(id, _)| *id == pin).map(|(_, codec)| DagNodeId { multihash, codec }),
                );
            }
            Ok(held)
        });
        held.await
    }

    /// Fails with [`PinError::Incomplete`] if a pin of `root` covers lost blocks, as far as the DAG's links are recorded.
    pub(crate) fn check_none_lost(&self, root: PinRoot, mode: PinMode) -> BoxFuture<'_, Result<(), PinError>> {
        Box::pin(async move {
            // Search the DAG for lost blocks. The search repeats only if a suspected block was repaired, and so has
            // left the scrub's list of unrepairable blocks.
            while self.has_lost_blocks() {
                let mut missing = match mode {
                    PinMode::Direct => {
                        vec![MissingDagNode { dag_node: root.dag_node(), lack: MissingDagNodePart::Block }]
                    }
                    PinMode::Recursive => self.missing_below(root.dag_node()).await?,
                };
                // Skip the placeholders of identity CIDs: they can't be lost, since their bytes are in the CID.
                missing.retain(|it| {
                    self.is_unrepairable(&it.dag_node.multihash) && !PinRoot::any(it.dag_node).is_placeholder()
                });
                if missing.is_empty() {
                    break;
                }
                let lost = self.lost_among(missing.iter().map(|it| it.dag_node.multihash).collect(), PIN_WAIT).await?;
                missing.retain(|it| lost.contains(&it.dag_node.multihash));
                if !missing.is_empty() {
                    return Err(PinError::Incomplete { missing, position: self.shared.rows.state().position });
                }
            }
            Ok(())
        })
    }

    fn hide_lost<'a>(
        &'a self,
        names: &'a [Multihash],
        rows: &'a mut [Option<BlockRecord>],
        consistency: Consistency,
    ) -> BoxFuture<'a, Result<(), ReadError>> {
        Box::pin(async move {
            let lost = self.lost_among(names.to_vec(), stat_wait(consistency)).await?;
            for (name, row) in names.iter().zip(rows) {
                if lost.contains(name) {
                    *row = None;
                }
            }
            Ok(())
        })
    }

    /// The lost blocks among `names`. The other members get a total of `wait` to supply copies.
    async fn lost_among(&self, mut names: Vec<Multihash>, wait: Duration) -> Result<BTreeSet<Multihash>, ReadError> {
        names.retain(|name| self.is_unrepairable(name));
        if !names.is_empty() && !wait.is_zero() {
            // Require a quorum first: a node that is cut off can't tell whether other members have copies.
            self.shared.reader.apply_read_index(self.shared.reader.deadline()).await?;
        }
        let deadline = Instant::now() + wait;
        let mut lost = BTreeSet::new();
        for batch in names.chunks(CHECKS_MAX) {
            let wait = deadline.saturating_duration_since(Instant::now());
            let checks: Vec<_> = batch.iter().map(|name| self.is_lost(*name, wait)).collect();
            for (name, is_lost) in batch.iter().zip(join_all(checks).await) {
                lost.extend(is_lost?.then_some(*name));
            }
        }
        Ok(lost)
    }

    /// Checks whether a block that the scrub lists as unrepairable is still lost, waiting up to `wait` for a peer's
    /// copy. The list reflects a new put or a member's return only after a delay.
    fn is_lost(&self, name: Multihash, wait: Duration) -> BoxFuture<'_, Result<bool, ReadError>> {
        Box::pin(async move {
            let reader = &self.shared.reader;
            let copies = &self.shared.copies;
            let mut verdict = copies.check_copy(name).await?;
            if verdict == BlockCopyHealth::Bad
                && !wait.is_zero()
                && copies.has_peers()
                && let Some(row) = reader.look(name)?.value
                && reader.repair(name, row.length, Instant::now() + wait).await.is_ok()
            {
                verdict = copies.check_copy(name).await?;
            }
            if verdict != BlockCopyHealth::Bad {
                reader.scrub.send_modify(|state| state.settle(name, verdict));
            }
            Ok(verdict == BlockCopyHealth::Bad)
        })
    }

    fn is_unrepairable(&self, name: &Multihash) -> bool {
        self.shared.reader.scrub.borrow().is_unrepairable(name)
    }
}

impl Node {
    /// Sets how often and how fast this node hashes its blocks. There are no periodic passes until the first call.
    pub fn set_scrub_policy(&self, policy: ScrubPolicy) {
        self.shared.reader.scrub.send_modify(|state| state.policy = policy);
    }

    /// Sets the check for deleted store files, which on-demand scrubs and the node's [health](Self::health) then
    /// include.
    pub fn set_file_check(&self, files: Arc<dyn DeletedFileCheck>) {
        self.shared.reader.scrub.send_modify(|state| state.files = Some(files));
    }

    /// Searches for missing blocks, as every start does, and then begins a background scrub. Call this method if the
    /// block store loses blocks while the node runs, and it isn't known which.
    pub fn note_lost_copies(&self) {
        self.shared.reader.scrub.send_modify(|state| {
            state.is_search_due = true;
            state.kept.note_damage();
        });
    }

    /// The progress and the findings of the scrub.
    #[must_use]
    pub fn scrub_status(&self) -> ScrubStatus {
        self.shared.reader.scrub.borrow().status()
    }

    /// Up to 1,024 blocks that have no intact copy here, and that no peer has supplied so far.
    ///
    /// The node keeps asking. A block leaves the list soon after it is repaired, put again or deleted.
    #[must_use]
    pub fn unrepairable_blocks(&self) -> Vec<Multihash> {
        self.shared.reader.scrub.borrow().kept.unrepairable.iter().copied().collect()
    }

    /// The scrub's resumable state. Persist it every few seconds and after a stop, and pass it to
    /// [`resume_scrub`](Self::resume_scrub).
    #[must_use]
    pub fn scrub_checkpoint(&self) -> ScrubCheckpoint {
        self.shared.reader.scrub.borrow().kept.clone()
    }

    /// Resumes the scrub where an earlier process stopped. Call this method before setting the policy.
    pub fn resume_scrub(&self, checkpoint: ScrubCheckpoint) {
        self.shared.reader.scrub.send_modify(|state| state.resume(checkpoint));
    }

    /// Starts a full scrub that the caller drives at its own pace, without the policy's rate limit. Dropping the run
    /// ends the scrub.
    pub fn scrub_now(&self) -> ScrubRun {
        let mut cursor = ScrubCursor::default();
        cursor.begun = now();
        self.scrub_from(cursor)
    }

    /// Resumes a scrub pass from the [cursor](ScrubRun::cursor) of an earlier run at this node.
    pub fn scrub_from(&self, cursor: ScrubCursor) -> ScrubRun {
        ScrubRun { node: self.clone(), cursor: Some(cursor) }
    }
}

// Checks of the catalog on request.
impl Node {
    /// Begins a comparison of all members' catalogs, replacing any that is in progress. Writes continue meanwhile.
    /// [`catalog_audit`](Self::catalog_audit) reports the progress and the result.
    ///
    /// # Errors
    /// See [`WriteError`]. The call may be repeated after any error.
    pub async fn begin_catalog_audit(&self, scope: CatalogAuditScope) -> Result<(), WriteError> {
        let read = || self.shared.reader.look_up(Consistency::Linearizable, AuditRecords::read);
        for _ in 0..AUDIT_ATTEMPTS_MAX {
            let records = read().await.map_err(|error| self.unread(&error))?.value;
            if self.change_audit(records.begin(scope, now())).await? && read().await.is_ok() {
                return Ok(());
            }
        }
        Err(WriteError::Unknown { reason: "other catalog comparisons started at the same time" })
    }

    /// The latest comparison of the members' catalogs, according to this node's catalog. Needs no quorum.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn catalog_audit(&self) -> Result<CatalogAudit, ReadError> {
        let mut audit = self.shared.reader.read_aside(AuditRecords::read).await?.value.audit(&self.audited_members());
        audit.is_reading = self.shared.readings.is_reading();
        audit.underflows = self.shared.rows.underflows();
        Ok(audit)
    }

    /// The first blocks and links that this node lacks below `root`, in a DAG of any size: those that aren't in its
    /// catalog, and the [unrepairable blocks](Self::unrepairable_blocks).
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn missing_below(&self, root: DagNodeId) -> Result<Vec<MissingDagNode>, ReadError> {
        let lost = self.shared.reader.scrub.borrow().unrepairable().copied().collect();
        let mut check = DagCheck::new(root).with_lost(lost);
        loop {
            check = self.shared.reader.read_aside(move |rows| check.step(rows)).await?;
            if let Some(missing) = check.missing() {
                return Ok(missing.to_vec());
            }
        }
    }

    /// Changes an audit reference, and returns whether it had the expected value. Uses no session, since the members'
    /// sessions may differ.
    pub(crate) async fn change_audit(&self, change: ReferenceChange) -> Result<bool, WriteError> {
        Ok(self.dag_command(DagCommand::MoveReference(change)).await?.0 == DagOutcome::ReferenceMoved)
    }

    pub(crate) fn audited_members(&self) -> Vec<NodeId> {
        let mut members: Vec<_> =
            self.shared.driver.memberships().borrow().membership.members().map(|(node, _)| node).collect();
        members.sort_unstable();
        members.dedup();
        members
    }
}

/// How long a lookup waits for a peer to supply a lost block: not at all for a local read, which contacts no other
/// member.
fn stat_wait(consistency: Consistency) -> Duration {
    if consistency == Consistency::Local { Duration::ZERO } else { STAT_WAIT }
}

/// The greatest id below `pin`.
fn preceding(pin: PinId) -> Option<PinId> {
    Some(match pin.number.checked_sub(1) {
        Some(number) => PinId { opened: pin.opened, number },
        None => PinId { opened: LogIndex(pin.opened.0.checked_sub(1)?), number: u32::MAX },
    })
}

/// How long a presence check waits for another member to supply a copy of a block that may be lost.
const STAT_WAIT: Duration = Duration::from_secs(1);

/// How long pinning waits for a peer to supply a lost block. A pin often follows the upload that repairs its blocks,
/// perhaps at another member.
const PIN_WAIT: Duration = Duration::from_secs(3);

/// The maximum number of copies that one call checks concurrently.
const CHECKS_MAX: usize = 16;

const AUDIT_ATTEMPTS_MAX: usize = 4;

#[cfg(test)]
mod tests;
