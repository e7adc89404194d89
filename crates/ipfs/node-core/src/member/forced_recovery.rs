//! Forced recovery: turns a stopped member into the only member of its group.
//!
//! The [algorithm] documents the entries appended to the log, their safety, and the possible losses. This module first
//! reconciles log and catalog, as at a start. The catalog may have a membership whose entry was compacted out of the
//! log. The catalog may also be ahead of the log, if the end of the log is lost or if a crash prevented the reset of
//! the log.
//!
//! After the recovery the member starts normally. The high-water marks that peers remember are from lower terms, so the
//! member passes the rollback check.

use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_blocks::{BlockStore, WriteError};
use blockraft_catalog::catalog::OpenError;
use blockraft_catalog::{Catalog, CatalogReader, Table};
use blockraft_driver::forced_recovery as algorithm;
use blockraft_driver::forced_recovery::{ForcedRecoveryPlan, ForcedRecoveryRefusal, SurvivorState};
use blockraft_driver::{LogStateAlignmentError, PersistedState, RestoreFailure, reconcile, restore};
use blockraft_log::{Anchor, LoadError, LogState, LogStore, PersistError, ReadError};
use blockraft_types::{ChainDigest, ClusterId, GroupId, Incarnation, LogIndex, Membership, NodeId, Position};
use thiserror::Error;

use crate::member::replay::InlinedBlockSource;

/// A stopped member and its catalog.
///
/// No other process may have its disks open.
#[derive(Debug)]
pub struct StoppedMember<'a> {
    /// The cluster of the member.
    pub cluster: ClusterId,
    /// The id of the member.
    pub node: NodeId,
    /// The incarnation of the data directory.
    pub incarnation: Incarnation,
    /// The group of the member.
    pub group: GroupId,
    /// The initial members of the group.
    pub genesis: &'a Membership,
    /// The table of the catalog.
    pub table: Arc<dyn Table>,
}

/// Why inspecting a stopped member's log and catalog failed.
///
/// No data was changed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DiskInspectionError {
    /// The log belongs to another cluster, or to a group with other initial members.
    #[error("the log belongs to another cluster or other initial members")]
    ForeignLog,
    /// The catalog couldn't be opened.
    #[error("opening the catalog")]
    Catalog(#[source] OpenError),
}

/// Why a forced recovery failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RecoverError {
    /// The log couldn't be loaded.
    #[error("loading the log")]
    LoadLog(#[source] LoadError),
    /// The node never ran, so no data exists to continue from.
    #[error("the node has no log of group {group}: it has never run")]
    NeverRan {
        /// The group whose log is missing.
        group: GroupId,
    },
    /// Inspecting the member's log and catalog failed.
    #[error(transparent)]
    Survey(#[from] DiskInspectionError),
    /// The recovery is not allowed, or not necessary. No data was changed.
    #[error(transparent)]
    Refused(#[from] ForcedRecoveryRefusal),
    /// Log entries that may hold the only copy of a block couldn't be read.
    #[error("reading the log")]
    ReadLog(#[source] ReadError),
    /// The inlined blocks of the log couldn't be stored.
    #[error("storing the blocks that are inlined in log entries")]
    StoreBlocks(#[source] WriteError),
    /// The log couldn't be reset to the catalog's position.
    #[error("resetting the log to the catalog's last applied entry")]
    Reconcile(#[source] LogStateAlignmentError),
    /// The log and the catalog are inconsistent, so the node couldn't start even after a recovery. The log is
    /// unchanged.
    #[error("the log and the catalog are inconsistent")]
    Restore(#[source] RestoreFailure),
    /// The recovery entry couldn't be written to the log, and may or may not be durable. Repeat the call to find out.
    #[error("writing the log")]
    Append(#[source] PersistError),
}

impl StoppedMember<'_> {
    /// Describes the state of the group that survives on this member.
    ///
    /// `log` is the loaded state of its log.
    ///
    /// # Errors
    ///
    /// See [`DiskInspectionError`].
    pub fn survey(&self, log: &LogState) -> Result<SurvivorState, DiskInspectionError> {
        self.look(log.clone()).map(|held| held.remnant(self))
    }

    /// The position up to which the catalog has applied the log.
    ///
    /// # Errors
    ///
    /// [`DiskInspectionError::Catalog`].
    pub fn applied(&self) -> Result<Anchor, DiskInspectionError> {
        let genesis = ChainDigest::genesis(self.cluster, self.group, self.genesis);
        let catalog =
            Catalog::open(Arc::clone(&self.table), self.group, genesis).map_err(DiskInspectionError::Catalog)?;
        Ok(Anchor { position: catalog.state().position, chain: catalog.state().chain })
    }

    /// Makes this member the only member of its group, after an operator has confirmed that the nodes in `lost` will
    /// never return.
    ///
    /// The result is durable when the call returns. Repeating the call is safe, also after a power cut or a cancelled
    /// call. Returns the executed plan, or [`ForcedRecoveryPlan::AlreadySo`].
    ///
    /// # Errors
    ///
    /// See [`RecoverError`].
    pub async fn recover(
        &self,
        log: &mut dyn LogStore,
        blocks: &dyn BlockStore,
        lost: &BTreeSet<NodeId>,
    ) -> Result<ForcedRecoveryPlan, RecoverError> {
        let group = self.group;
        // Check that the recovery is allowed before writing anything, so that a refusal leaves the log unchanged.
        let found = self.look(load(log, group)?)?;
        found.remnant(self).plan(lost)?;
        if found.installed || found.log.lost_tail.is_some() {
            // Copy inlined blocks to the block store first: resetting the log drops entries that may hold their only
            // copy.
            let unstored = InlinedBlockSource { reader: log.reader(), group, blocks };
            let applied = found.applied.position.index;
            let riding = unstored.inlined(&found.log, applied).await.map_err(RecoverError::ReadLog)?;
            for (_, block) in riding {
                if !found.rows.visible(block.multihash()).is_ok_and(|row| row.value.is_none()) {
                    let block = block.verify().map_err(|wrong| RecoverError::StoreBlocks(wrong.into()))?;
                    blocks.put_reserved(block).await.map_err(RecoverError::StoreBlocks)?;
                }
            }
            reconcile(log, group, found.applied).map_err(RecoverError::Reconcile)?;
        }
        let held = self.look(load(log, group)?)?;
        held.check(self, log).map_err(RecoverError::Restore)?;
        let plan = held.remnant(self).plan(lost)?;
        if let ForcedRecoveryPlan::Append(succession) = &plan {
            algorithm::append(log, group, succession.as_ref().clone()).map_err(RecoverError::Append)?;
        }
        Ok(plan)
    }

    fn look(&self, log: LogState) -> Result<StoredState, DiskInspectionError> {
        let genesis = ChainDigest::genesis(self.cluster, self.group, self.genesis);
        if log.anchor.position == Position::ZERO && log.anchor.chain != genesis {
            return Err(DiskInspectionError::ForeignLog);
        }
        let catalog =
            Catalog::open(Arc::clone(&self.table), self.group, genesis).map_err(DiskInspectionError::Catalog)?;
        Ok(StoredState {
            applied: Anchor { position: catalog.state().position, chain: catalog.state().chain },
            membership: catalog.membership().cloned().unwrap_or_else(|| (LogIndex::ZERO, self.genesis.clone())),
            installed: catalog.is_installed(),
            rows: catalog.reader(),
            log,
        })
    }
}

fn load(log: &dyn LogStore, group: GroupId) -> Result<LogState, RecoverError> {
    log.load(group).map_err(RecoverError::LoadLog)?.ok_or(RecoverError::NeverRan { group })
}

/// The current state of log and catalog.
#[derive(Debug)]
struct StoredState {
    log: LogState,
    applied: Anchor,
    membership: (LogIndex, Membership),
    installed: bool,
    rows: CatalogReader<Arc<dyn Table>>,
}

impl StoredState {
    fn remnant(&self, of: &StoppedMember<'_>) -> SurvivorState {
        SurvivorState::with_applied(
            (of.node, of.incarnation),
            &self.log,
            self.applied.position,
            self.membership.clone(),
        )
    }

    /// Checks that Raft could start from this log and catalog.
    fn check(&self, of: &StoppedMember<'_>, log: &dyn LogStore) -> Result<(), RestoreFailure> {
        let (membership_index, membership) = self.membership.clone();
        let node = of.node;
        let group = of.group;
        let applied = self.applied;
        let reader = log.reader();
        let log = self.log.clone();
        let reader = &*reader;
        restore(PersistedState { node, group, log, applied, membership, membership_index, reader }).map(drop)
    }
}
