//! The queue of small MFS changes that wait for this node's next commit.

use std::collections::VecDeque;

use blockraft_catalog::{DagNodeId, PinId};
use blockraft_files::BlockAccessError;
use blockraft_files::mfs::{Change, MfsError, MfsPath, WriteOptions};
use blockraft_node_core::member::write_error::WriteError;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::read::read_error::ReadError;

/// The waiting changes. Each has a waiting caller, which limits their number.
#[derive(Default)]
pub(crate) struct MfsInbox {
    /// The waiting jobs, oldest first; `None` while no commit task is running.
    jobs: Mutex<Option<VecDeque<MfsJob>>>,
    arrival: Notify,
}

/// An MFS change, with the channel for responding to its caller.
pub(crate) struct MfsJob {
    pub(crate) edit: MfsEdit,
    pub(crate) only_adds: bool,
    /// The DAG links of the copied content that isn't pinned yet, which the commit has to record.
    pub(crate) links: Vec<(DagNodeId, Vec<DagNodeId>)>,
    pub(crate) caller: oneshot::Sender<JobOutcome>,
}

/// The MFS modification that a job makes.
pub(crate) enum MfsEdit {
    Change(Box<Change>),
    Write(MfsPath, WriteOptions, Bytes),
}

/// The outcome of an MFS job.
pub(crate) enum JobOutcome {
    /// The job was committed. Contains the pin of the former root, if that pin is still being released.
    Done(Option<PinId>),
    Refused(MfsError),
    Halted(CommitFailure),
}

/// Why a commit isn't known to have happened.
#[derive(Clone, Debug)]
pub(crate) enum CommitFailure {
    /// Nothing was changed. The caller has to retry on the path for large changes, which opens an import.
    Deferred,
    Read(ReadError),
    Put(BlockAccessError),
    Write(WriteError),
}

impl MfsInbox {
    /// Queues a job. Returns true if no commit task is running: the caller then has to start one, which takes jobs
    /// until [`first`](Self::first) returns `None`.
    pub(crate) fn push(&self, job: MfsJob) -> bool {
        let mut jobs = self.jobs.lock();
        let is_unserved = jobs.is_none();
        let jobs = jobs.get_or_insert_default();
        jobs.retain(|job| !job.caller.is_closed());
        jobs.push_back(job);
        self.arrival.notify_one();
        is_unserved
    }

    /// Takes the first job of the next commit. After `None`, the commit task has to exit.
    pub(crate) fn first(&self) -> Option<MfsJob> {
        let mut jobs = self.jobs.lock();
        let first = jobs.as_mut()?.pop_front();
        if first.is_none() {
            *jobs = None;
        }
        first
    }

    /// Takes the oldest waiting job, to add it to the commit that is being built.
    pub(crate) fn further(&self) -> Option<MfsJob> {
        self.jobs.lock().as_mut()?.pop_front()
    }

    pub(crate) fn waiting(&self) -> usize {
        self.jobs.lock().as_ref().map_or(0, VecDeque::len)
    }

    /// Returns once `jobs` jobs are waiting. Only the committing task may call this.
    pub(crate) async fn gather(&self, jobs: usize) {
        while self.waiting() < jobs {
            self.arrival.notified().await;
        }
    }

    pub(crate) fn take_all(&self) -> VecDeque<MfsJob> {
        self.jobs.lock().as_mut().map(core::mem::take).unwrap_or_default()
    }
}

impl MfsJob {
    pub(crate) fn end(self, outcome: JobOutcome) {
        let _caller_has_left = self.caller.send(outcome);
    }
}
