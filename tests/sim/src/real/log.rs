//! A real node's log, whose writes are checked against the shadow logs.

use std::sync::Arc;

use blockraft_log::{
    Anchor, CompactError, CreateGroupError, LoadError, LogReader, LogState, LogStore, LogWriteBatch, MemoryLog,
    PersistError, PersistedWritePart, ResetError, WriteTotals,
};
use blockraft_types::{EntryKind, GroupId, LogIndex, PersistReceipt};

use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::fault::Fault;
use crate::node_index::GROUP;
use crate::real::observer::Observer;

/// The node waits before each write, so a crash loses the batches that haven't reached this log.
#[derive(Debug)]
pub(super) struct CheckedLog {
    pub(super) log: MemoryLog,
    pub(super) observer: Arc<Observer>,
}

impl CheckedLog {
    fn check(&self, env: &mut Environment, batch: &LogWriteBatch) {
        let Observer { boot, blocks, .. } = &*self.observer;
        for entry in &batch.entries {
            if let EntryKind::Membership(membership) = &entry.head.kind {
                env.shadows.announced(entry.head.position.index, membership);
            }
        }
        if let Some(change) = env.handed(boot.node_index, batch, blocks) {
            env.durable(boot.node_index, &change);
        }
        env.check_leader(boot.node_index);
    }
}

impl LogStore for CheckedLog {
    fn groups(&self) -> Vec<GroupId> {
        self.log.groups()
    }

    fn create_group(&mut self, group: GroupId, anchor: Anchor) -> Result<(), CreateGroupError> {
        self.log.create_group(group, anchor)
    }

    fn load(&self, group: GroupId) -> Result<Option<LogState>, LoadError> {
        self.log.load(group)
    }

    fn persist(&mut self, batches: Vec<LogWriteBatch>) -> Result<Vec<PersistReceipt>, PersistError> {
        let boot = &self.observer.boot;
        boot.env(|env| batches.iter().for_each(|batch| self.check(env, batch))).ok_or(PersistError::Poisoned)?;
        let receipts = self.log.persist(batches)?;
        let is_recovering = boot.env(|env| env.shadows.is_recovering(boot.node_index)) == Some(true);
        if is_recovering && matches!(self.log.load(GROUP), Ok(Some(LogState { lost_tail: None, .. }))) {
            self.observer.recovered();
        }
        Ok(receipts)
    }

    fn compact(&mut self, group: GroupId, through: LogIndex) -> Result<Anchor, CompactError> {
        let boot = &self.observer.boot;
        let anchor = self.log.compact(group, through)?;
        boot.env(|env| {
            env.meet(CoveragePoint::Compacted);
            env.shadows.compacted(boot.node_index, anchor.position.index);
        });
        Ok(anchor)
    }

    fn reset(&mut self, group: GroupId, anchor: Anchor) -> Result<(), ResetError> {
        let boot = &self.observer.boot;
        // `Environment::found` handles a reset during the start.
        if self.observer.replica.get().is_some() {
            // Planned failures rarely hit the moment between installing a snapshot and resetting the log.
            let fails = |env: &mut Environment| {
                let is_possible =
                    env.parameters.faults.has(Fault::LogFailure) && env.now.0 < env.parameters.fault_duration;
                is_possible && env.delays.permille(150)
            };
            if boot.env(fails) == Some(true) {
                self.observer.state.lock().failure = Some(PersistedWritePart::Nothing);
                return Err(ResetError::Failed { group, source: std::io::Error::other("injected failure").into() });
            }
            boot.env(|env| {
                env.reset(boot.node_index, anchor);
                env.durably_reset(boot.node_index, anchor);
            });
        }
        self.log.reset(group, anchor)
    }

    fn reader(&self) -> Arc<dyn LogReader> {
        self.log.reader()
    }

    fn totals(&self) -> WriteTotals {
        self.log.totals()
    }
}
