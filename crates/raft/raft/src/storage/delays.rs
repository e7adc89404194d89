//! For simulations: adds artificial delays to the application's work in an in-memory member.

use core::fmt;
use core::pin::Pin;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_driver::ApplyRange;
use blockraft_driver::internal::ApplyJob;
use blockraft_types::{Entry, NodeId, SessionSequenceNumber};

use crate::batch;

/// An operation that a simulation can delay. A member on disk runs it on a separate thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StorageWorkKind {
    /// Applying entries with this many commands, including any wait for a long read.
    Apply(usize),
    /// Freezing the state or syncing the database, before a compaction.
    Flush,
    /// Writing a snapshot for another member.
    Export,
    /// Restoring the snapshot of another member.
    Restore,
    /// A background call of the block store.
    Store,
}

/// A simulation's delay function. The member awaits the returned future before each operation.
#[derive(Clone)]
pub(crate) struct DelayFn(pub(crate) Arc<dyn Fn(StorageWorkKind) -> DelayFuture + Send + Sync>);

pub(crate) type DelayFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

impl DelayFn {
    pub(crate) fn wait(&self, work: StorageWorkKind) -> DelayFuture {
        (self.0)(work)
    }
}

/// Converts each job of the state machine into the amount of work to simulate.
#[derive(Default)]
pub(crate) struct SimulatedWorkCounter {
    /// The highest batch sequence number seen from each member. A duplicate batch isn't executed, and so takes no time.
    newest: BTreeMap<NodeId, SessionSequenceNumber>,
}

impl SimulatedWorkCounter {
    /// Returns the work to simulate for `job`. An entry that isn't in memory is counted as one command.
    pub(crate) fn work_of(&mut self, job: ApplyJob<'_>) -> StorageWorkKind {
        match job {
            ApplyJob::Apply(ApplyRange { entries: Some(entries), .. }) => {
                StorageWorkKind::Apply(entries.iter().map(|entry| self.new_commands(entry)).sum())
            }
            ApplyJob::Apply(ApplyRange { first, last, .. }) => {
                StorageWorkKind::Apply(last.index.next().since(*first) as usize)
            }
            ApplyJob::Install => StorageWorkKind::Restore,
            _ => StorageWorkKind::Flush,
        }
    }

    fn new_commands(&mut self, entry: &Entry) -> usize {
        let Ok((batch::BatchHeader { id, .. }, commands)) = batch::decode(&entry.body) else { return 0 };
        let newest = self.newest.entry(id.node).or_default();
        if core::mem::replace(newest, id.sequence.max(*newest)) < id.sequence { commands.count() } else { 0 }
    }
}

impl fmt::Debug for DelayFn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DelayFn").finish_non_exhaustive()
    }
}
