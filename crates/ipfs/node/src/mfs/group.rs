//! Group commit for MFS: applies the waiting changes one after the other in memory, and commits only the final root.

use blockraft_blocks::{Block, Cid};
use blockraft_catalog::{DagOutcome, MfsCommit, PinId, ReferenceTarget, RequestCommand};
use blockraft_files::mfs::{MfsDraft, MfsError};
use blockraft_files::{BlockAccess, BlockAccessError};
use blockraft_node_core::member::mfs_commit_machine::{CommitOutcome, MfsCommitMachine, MfsCommitStep, RootPinMode};
use blockraft_node_core::member::pacing::rounds::{LINGER_MAX, WRITES_MIN};
use blockraft_node_core::member::write_error::WriteError;
use futures::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout};

use crate::mfs::commit_queue::{ATTEMPTS_MAX, CommitPermit};
use crate::mfs::inbox::{CommitFailure, JobOutcome, MfsEdit, MfsJob};
use crate::mfs::stage::{InMemoryBlockStaging, StagedDag};
use crate::node::Node;
use crate::node::blocks::{driven, foreign_outcome};
use crate::runtime;

/// Tries to commit a small MFS change without opening an import. If there is a `payer`, the new blocks are put through
/// it, and the change gets a commit of its own.
pub(crate) fn submit<'a>(
    node: &'a Node,
    edit: MfsEdit,
    only_adds: bool,
    payer: Option<&'a dyn BlockAccess>,
) -> BoxFuture<'a, JobOutcome> {
    Box::pin(async move {
        let links = if let MfsEdit::Change(change) = &edit
            && let Some(content) = change.content()
        {
            InMemoryBlockStaging::new(node).unheld_links(&content.cid).await
        } else {
            Some(Vec::new())
        };
        let Some(links) = links else { return JobOutcome::Halted(CommitFailure::Deferred) };
        let (caller, outcome) = oneshot::channel();
        let job = MfsJob { edit, only_adds, links, caller };
        if payer.is_some() {
            Box::pin(CommitGroup { node: node.clone(), payer, jobs: vec![(job, None)] }.run()).await;
        } else if node.shared.mfs_inbox.push(job) {
            runtime::spawn(MfsCommitter { node: node.clone(), is_done: false }.serve());
        }
        outcome.await.unwrap_or(JobOutcome::Halted(CommitFailure::Write(WriteError::Unknown {
            reason: "the commit of the MFS change was interrupted",
        })))
    })
}

/// The task that commits the jobs in the MFS inbox.
struct MfsCommitter {
    node: Node,
    is_done: bool,
}

impl MfsCommitter {
    /// Commits groups of MFS changes until the inbox is empty.
    async fn serve(mut self) {
        let inbox = &self.node.shared.mfs_inbox;
        while let Some(first) = inbox.first() {
            let begun = Instant::now();
            let group = CommitGroup { node: self.node.clone(), payer: None, jobs: vec![(first, None)] };
            // If the commit panics, the callers of all changes in the group get an unknown outcome.
            let callers = driven(group.run()).await.unwrap_or(0);
            // Wait briefly for the callers' next changes. Steady writers would otherwise split into two alternating
            // groups, which doubles the number of commits.
            if callers >= WRITES_MIN {
                let _late = timeout(begun.elapsed().min(LINGER_MAX), inbox.gather(callers.min(JOBS_MAX))).await;
            }
        }
        self.is_done = true;
    }
}

impl Drop for MfsCommitter {
    /// If the task was cancelled, hands the waiting jobs back to their callers. The task runs on a caller's runtime,
    /// which may shut down before the node does.
    fn drop(&mut self) {
        while !self.is_done
            && let Some(job) = self.node.shared.mfs_inbox.first()
        {
            job.end(JobOutcome::Halted(CommitFailure::Deferred));
        }
    }
}

/// The MFS changes that are committed together.
struct CommitGroup<'a> {
    node: Node,
    payer: Option<&'a dyn BlockAccess>,
    /// Each job, with the error if its change was rejected in the latest attempt.
    jobs: Vec<(MfsJob, Option<MfsError>)>,
}

impl CommitGroup<'_> {
    /// Commits the group, and responds to its callers. Returns the number of those callers, plus those that queued up
    /// meanwhile.
    async fn run(mut self) -> usize {
        let ended = self.commit_with_permit().await;
        if let Err(halt @ (CommitFailure::Read(_) | CommitFailure::Write(WriteError::NotProposed { .. }))) = &ended {
            // Fail the waiting changes too. Otherwise each of them would wait for a quorum, one after the other.
            self.node.shared.mfs_inbox.take_all().into_iter().for_each(|job| job.end(JobOutcome::Halted(halt.clone())));
        }
        let callers = self.jobs.len() + self.node.shared.mfs_inbox.waiting();
        for (job, refusal) in self.jobs {
            // A change may have been refused because of earlier changes in the same group, so report the refusal only
            // if those were committed.
            job.end(match &ended {
                Ok(releasing) => refusal.map_or(JobOutcome::Done(*releasing), JobOutcome::Refused),
                Err(halt) => JobOutcome::Halted(halt.clone()),
            });
        }
        callers
    }

    /// Takes the commit permit and commits the group, retrying after lost races. Returns the pin of the former root, if
    /// it is still being released.
    async fn commit_with_permit(&mut self) -> Result<Option<PinId>, CommitFailure> {
        let mut permit = CommitPermit::take(&self.node).await.map_err(CommitFailure::Write)?;
        for _ in 0..ATTEMPTS_MAX {
            let before = self.root().await?;
            let old = self.node.mfs_pin(before.as_ref()).map_err(CommitFailure::Read)?;
            let commit_outcome = match self.build(before.clone()).await? {
                Some((commit, blocks)) => self.follow(commit, blocks).await?,
                None if self.root().await? == before => return Ok(None),
                None => CommitOutcome::Raced,
            };
            match commit_outcome {
                CommitOutcome::Done { is_releasing } => return Ok(old.filter(|_| is_releasing)),
                CommitOutcome::Raced => permit.queue().await.map_err(CommitFailure::Write)?,
                CommitOutcome::Unpinned => break,
                CommitOutcome::Foreign => return Err(CommitFailure::Write(foreign_outcome())),
            }
        }
        Err(CommitFailure::Deferred)
    }

    /// Builds a commit and its new blocks by applying the jobs to the root `before`, taking more from the inbox until
    /// the commit is full. Returns `None` if all jobs are rejected.
    async fn build(&mut self, before: Option<Cid>) -> Result<Option<(MfsCommit, Vec<Block>)>, CommitFailure> {
        let stage = InMemoryBlockStaging::new(&self.node);
        let mut draft = MfsDraft::new(&stage, before.clone());
        let mut earlier = core::mem::take(&mut self.jobs).into_iter();
        for _ in 0..JOBS_MAX {
            let has_capacity = self.payer.is_none() && !stage.is_full() && draft.unstored_bytes() < DRAFT_BYTES_MAX;
            let further = || if has_capacity { self.node.shared.mfs_inbox.further() } else { None };
            let Some(job) = earlier.next().map(|(job, _)| job).or_else(further) else { break };
            if job.caller.is_closed() {
                continue;
            }
            stage.renew_budget();
            draft = draft.adding_only(job.only_adds);
            let applied = match &job.edit {
                MfsEdit::Change(change) => draft.apply(change).await,
                MfsEdit::Write(path, options, bytes) => draft.write_in_place(path, *options, bytes.clone()).await,
            };
            match applied {
                Err(MfsError::Fetch(_) | MfsError::Access(_) | MfsError::Input(_) | MfsError::Overtaken) => {
                    job.end(JobOutcome::Halted(CommitFailure::Deferred));
                }
                applied => self.jobs.push((job, applied.err())),
            }
            // Yield after each change: editing a large directory takes a long time, and this thread may also have to
            // send heartbeats.
            yield_now().await;
        }
        if self.jobs.is_empty() {
            return Err(CommitFailure::Deferred);
        }
        if self.jobs.iter().all(|(_, refusal)| refusal.is_some()) {
            return Ok(None);
        }
        stage.renew_budget();
        let root = draft.store().await.map_err(|_| CommitFailure::Deferred)?.root;
        let StagedDag { blocks, mut links } = stage.below(&root).ok_or(CommitFailure::Deferred)?;
        links.extend(self.jobs.iter().flat_map(|(job, _)| job.links.iter().cloned()));
        if blocks.len() > PUTS_MAX || links.iter().map(|(_, links)| 1 + links.len()).sum::<usize>() > LINKS_MAX {
            return Err(CommitFailure::Deferred);
        }
        Ok(Some((MfsCommit::new(before.map(ReferenceTarget), ReferenceTarget(root), links), blocks)))
    }

    async fn follow(&self, commit: MfsCommit, mut blocks: Vec<Block>) -> Result<CommitOutcome, CommitFailure> {
        let (mut machine, mut step) = MfsCommitMachine::begin(commit, RootPinMode::OneCommand);
        loop {
            step = match step {
                MfsCommitStep::Confirm => machine.confirmed(self.root().await?.map(ReferenceTarget).as_ref()),
                MfsCommitStep::Commit(command) => {
                    machine.committed(self.send(core::mem::take(&mut blocks), command).await?)
                }
                MfsCommitStep::Pin(_) => return Err(CommitFailure::Deferred),
                MfsCommitStep::Respond(commit_outcome) => return Ok(commit_outcome),
            };
        }
    }

    async fn send(&self, blocks: Vec<Block>, command: RequestCommand) -> Result<DagOutcome, CommitFailure> {
        if let Some(payer) = self.payer {
            if !blocks.is_empty() {
                payer.put_blocks(blocks).await.map_err(CommitFailure::Put)?;
            }
            return Ok(self.node.request(None, command).await.map_err(CommitFailure::Write)?.0);
        }
        let shared = &self.node.shared;
        let register = self.node.own_session(&shared.put_session).await.map_err(CommitFailure::Write)?;
        let begun = register.begin(blocks.len() + 1).await;
        let (put, done) =
            shared.writer.put_all_before(&shared.reader, begun.request_id(), &blocks, command.into()).await;
        let note = |error: &WriteError| register.note(error);
        let put = put.inspect_err(note).map_err(|error| match error {
            WriteError::NotProposed { .. } | WriteError::Unknown { .. } | WriteError::Stopping => {
                CommitFailure::Put(BlockAccessError::new("putting blocks", error))
            }
            // Let each change in the group retry separately: the error, such as a block over the size limit, may be due
            // to only one of them.
            _ => CommitFailure::Deferred,
        });
        match done.transpose().inspect_err(note) {
            Ok(Some(done)) => {
                shared.reader.freshness.returned(done.settled.position);
                let outcome = done.dag.ok_or(CommitFailure::Write(foreign_outcome()))?;
                if outcome == DagOutcome::PinIncomplete { put.and(Ok(outcome)) } else { Ok(outcome) }
            }
            Ok(None) | Err(WriteError::SessionExpired) => put.and(Err(CommitFailure::Deferred)),
            Err(error @ WriteError::NotProposed { .. }) => put.and(Err(CommitFailure::Write(error))),
            Err(error) => Err(CommitFailure::Write(error)),
        }
    }

    async fn root(&self) -> Result<Option<Cid>, CommitFailure> {
        self.node.mfs_root().await.map_err(CommitFailure::Read)
    }
}

/// The maximum number of changes in a commit.
const JOBS_MAX: usize = 32;

/// A commit takes no further changes once all versions of the changed directories add up to this many bytes.
const DRAFT_BYTES_MAX: usize = 1 << 20;

/// The maximum number of block puts in one MFS commit: a small fraction of the requests that a session may have open.
const PUTS_MAX: usize = 512;

/// The maximum number of links in a commit, since they have to fit in one log entry.
const LINKS_MAX: usize = 30_000;
