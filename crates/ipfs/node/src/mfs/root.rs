//! Reads the MFS root, and publishes changes of any size.

use core::time::Duration;

use blockraft_blocks::Cid;
use blockraft_catalog::{DagNodeId, MFS_PIN, MfsCommit, PinId, ReferenceTarget};
use blockraft_files::mfs::{Change, MfsDraft, MfsError, MfsPath, StoredMfsDraft, WriteOptions, checked_root};
use blockraft_files::{BlockAccess, EntryKind, PinningImport};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::mfs_commit_machine::{CommitOutcome, MfsCommitMachine, MfsCommitStep, RootPinMode};
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::PinOptions;
use bytes::Bytes;
use futures::future::{BoxFuture, try_join_all};
use thiserror::Error;

use crate::mfs::commit_queue::{ATTEMPTS_MAX, CommitPermit};
use crate::mfs::group::submit;
use crate::mfs::inbox::{CommitFailure, JobOutcome, MfsEdit};
use crate::node::Node;
use crate::node::blocks::foreign_outcome;
use crate::pins::dag::PinError;
use crate::pins::pin_set::PinSet;
use crate::read::read_error::ReadError;

/// Changes the MFS (Mutable File System) through one node. Each change is linearizable, and takes effect once.
///
/// While a value from [`Node::open_mfs`] lives, garbage collection spares the blocks of every root that the value has
/// seen, and blocks that are put. [`Node::mfs`] omits that protection, and the log entries that it costs.
///
/// # Examples
/// ```
/// use blockraft_files::BlockAccess;
/// use blockraft_files::mfs::Change;
/// use blockraft_node::Node;
///
/// async fn make_folder(node: &Node, blocks: &dyn BlockAccess) -> Result<(), Box<dyn std::error::Error>> {
///     let mfs = node.open_mfs().await?;
///     mfs.change(blocks, &Change::MakeDirectory { path: "/photos".parse()?, parents: false, cid_format: None }).await?;
///     mfs.close().await;
///     Ok(())
/// }
/// ```
#[derive(Debug)]
pub struct Mfs {
    pub(crate) node: Node,
    pub(crate) keeping: Option<PinningImport<PinSet>>,
    pub(crate) only_adds: bool,
    pub(crate) shares_commits: bool,
}

/// Why an MFS change failed, or has an unknown outcome.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum NodeMfsError {
    /// The change doesn't apply to the current MFS tree, or blocks can't be read or put.
    #[error(transparent)]
    Change(#[from] MfsError),
    /// The new root can't be pinned: blocks of copied content are absent, for example.
    #[error(transparent)]
    Pin(#[from] PinError),
    /// The root can't be read.
    #[error("reading the MFS root")]
    Read(#[from] ReadError),
    /// A write failed, or its outcome is unknown.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// Every attempt to commit the change lost a race against a concurrent change.
    #[error("the MFS change conflicted with concurrent changes {ATTEMPTS_MAX} times in a row; try again")]
    Contended,
}

impl Mfs {
    /// If `only_adds` is set, makes this handle refuse changes that replace, alter or remove an existing MFS entry.
    #[must_use]
    pub const fn adding_only(mut self, only_adds: bool) -> Self {
        self.only_adds = only_adds;
        self
    }

    /// Lets concurrent small changes share one commit, which is usually one log entry. The node then puts their blocks
    /// itself, so leave this off if the `BlockAccess` has to see each put, for example to charge a quota.
    #[must_use]
    pub const fn sharing_commits(mut self, shares_commits: bool) -> Self {
        self.shares_commits = shares_commits;
        self
    }

    /// A draft of the current MFS tree, for reading or for [writing](MfsDraft::write) a file.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn draft<'a>(&self, blocks: &'a dyn BlockAccess) -> Result<MfsDraft<'a>, ReadError> {
        Ok(MfsDraft::new(blocks, self.node.mfs_root().await?).adding_only(self.only_adds))
    }

    /// Applies a change to the latest root. `blocks` has to read and write the blocks of this same cluster.
    ///
    /// # Errors
    /// See [`NodeMfsError`]. Only after [`WriteError::Unknown`], or if the future is dropped, may the change have happened.
    pub async fn change(&self, blocks: &dyn BlockAccess, change: &Change) -> Result<(), NodeMfsError> {
        if self.try_small(blocks, MfsEdit::Change(Box::new(change.clone()))).await? {
            return Ok(());
        }
        self.in_import(Box::pin(self.change_large(blocks, change))).await
    }

    /// Writes bytes into the latest version of a file. For a stream, see [`MfsDraft::write`].
    ///
    /// # Errors
    /// As [`change`](Self::change).
    pub async fn write(
        &self,
        blocks: &dyn BlockAccess,
        path: MfsPath,
        options: WriteOptions,
        bytes: Bytes,
    ) -> Result<(), NodeMfsError> {
        if self.try_small(blocks, MfsEdit::Write(path.clone(), options, bytes.clone())).await? {
            return Ok(());
        }
        let large = async {
            let written = self.draft(blocks).await?.write(path, options, &*bytes).await?;
            self.change_large(blocks, &Change::Write(written)).await
        };
        self.in_import(Box::pin(large)).await
    }

    /// Replaces the root with a stored directory, or with an empty one. No block of the present root is read, so the
    /// call also works after blocks were lost. Returns the new root.
    ///
    /// # Errors
    /// As [`change`](Self::change).
    pub async fn replace_root(&self, blocks: &dyn BlockAccess, root: Option<Cid>) -> Result<Cid, NodeMfsError> {
        if self.only_adds {
            return Err(MfsError::Protected(MfsPath::ROOT).into());
        }
        let replace = async {
            let root = checked_root(blocks, root).await?;
            self.move_root(blocks, MfsRootSource::Root(&root), Some(&root)).await?;
            Ok(root)
        };
        self.in_import(Box::pin(replace)).await
    }

    /// Ends the import that protects this handle's blocks, if there is one. Dropping the handle does so in the
    /// background.
    pub async fn close(self) {
        if let Some(keeping) = self.keeping {
            keeping.end().await;
        }
    }

    /// Tries the fast path for small changes. Returns false, without changing anything, if the change needs an import.
    async fn try_small(&self, blocks: &dyn BlockAccess, edit: MfsEdit) -> Result<bool, NodeMfsError> {
        let may_free = match &edit {
            MfsEdit::Change(change) => {
                !matches!(**change, Change::MakeDirectory { .. } | Change::Copy { force: false, .. })
            }
            MfsEdit::Write(_, options, _) => options.truncate,
        };
        match submit(&self.node, edit, self.only_adds, (!self.shares_commits).then_some(blocks)).await {
            JobOutcome::Done(releasing) => {
                // Wait until the old root's pin is released, so that a GC right after a removal or a replacement can
                // delete the freed blocks.
                if let Some(pin) = releasing.filter(|_| may_free) {
                    let _left_to_the_leader = self.node.release_pin(pin, RELEASE_TIME_MAX).await;
                }
                Ok(true)
            }
            JobOutcome::Refused(error) => Err(error.into()),
            JobOutcome::Halted(CommitFailure::Deferred) => Ok(false),
            JobOutcome::Halted(CommitFailure::Read(error)) => Err(error.into()),
            JobOutcome::Halted(CommitFailure::Put(error)) => Err(MfsError::Access(error).into()),
            JobOutcome::Halted(CommitFailure::Write(error)) => Err(error.into()),
        }
    }

    async fn in_import<T>(&self, work: BoxFuture<'_, Result<T, NodeMfsError>>) -> Result<T, NodeMfsError> {
        if self.keeping.is_some() {
            return work.await;
        }
        let import = self.node.open_mfs().await?;
        let done = work.await;
        import.close().await;
        done
    }

    fn change_large<'a>(
        &'a self,
        blocks: &'a dyn BlockAccess,
        change: &'a Change,
    ) -> BoxFuture<'a, Result<(), NodeMfsError>> {
        Box::pin(async move {
            let mut changed = self.publish(blocks, change).await;
            let Change::Write(written) = change else { return changed };
            for _ in 0..REWRITES_MAX {
                if !matches!(changed, Err(NodeMfsError::Change(MfsError::Overtaken))) {
                    break;
                }
                // Another change modified the file, so redo the write on its new version. The MFS commit permit isn't
                // held here, so other changes can proceed meanwhile.
                let again = self.draft(blocks).await?.rewrite(written).await?;
                changed = self.publish(blocks, &Change::Write(again)).await;
            }
            changed
        })
    }

    async fn publish(&self, blocks: &dyn BlockAccess, change: &Change) -> Result<(), NodeMfsError> {
        if !matches!(change, Change::Write(_)) {
            // Do a dry run of the change to fetch its blocks before taking the MFS commit permit, so that waiting for
            // peers or the bucket doesn't block other changes. A file write needs no dry run, since it has already read
            // the blocks on its path.
            self.draft(blocks).await?.apply(change).await?;
        }
        let large = change.content().filter(|it| it.kind == EntryKind::Directory || it.total_size > EARLY_PIN_BYTES);
        self.move_root(blocks, MfsRootSource::Change(change), large.map(|content| &content.cid)).await
    }

    /// Commits a new MFS root. Pinning `large` content for the first time is slow, so it happens before the commit
    /// permit is taken.
    async fn move_root(
        &self,
        blocks: &dyn BlockAccess,
        goal: MfsRootSource<'_>,
        large: Option<&Cid>,
    ) -> Result<(), NodeMfsError> {
        let mut spent = Vec::new();
        if let Some(content) = large.filter(|content| content.multihash().is_some()) {
            spent.extend(self.hold(content).await?);
        }
        let changed = self.change_with_permit(blocks, goal, &mut spent).await;
        for pin in spent {
            // Release the pins that are no longer needed. This is safe because the catalog never releases the pin of
            // the current root. If a release fails, the leader finishes it.
            let _left_to_the_leader = self.node.release_pin(pin, RELEASE_TIME_MAX).await;
        }
        changed
    }

    /// Takes the commit permit and moves the root, retrying after lost races. Adds the pins that are no longer needed
    /// to `spent`.
    async fn change_with_permit(
        &self,
        blocks: &dyn BlockAccess,
        goal: MfsRootSource<'_>,
        spent: &mut Vec<PinId>,
    ) -> Result<(), NodeMfsError> {
        let mut permit = CommitPermit::take(&self.node).await?;
        for _ in 0..ATTEMPTS_MAX {
            let before = self.node.mfs_root().await?;
            let old = self.node.mfs_pin(before.as_ref())?;
            let root = match goal {
                MfsRootSource::Change(change) => self.store(blocks, before.clone(), change).await?,
                MfsRootSource::Root(root) => root.clone(),
            };
            let commit = MfsCommit::new(before.map(ReferenceTarget), ReferenceTarget(root), Vec::new());
            let (mut machine, mut step) = MfsCommitMachine::begin(commit, RootPinMode::PinFirst);
            let mut new = None;
            loop {
                step = match step {
                    MfsCommitStep::Confirm => {
                        machine.confirmed(self.node.mfs_root().await?.map(ReferenceTarget).as_ref())
                    }
                    MfsCommitStep::Pin(ReferenceTarget(root)) => {
                        new = self.hold(&root).await?;
                        machine.pinned()
                    }
                    MfsCommitStep::Commit(command) => machine.committed(self.node.request(None, command).await?.0),
                    MfsCommitStep::Respond(CommitOutcome::Done { is_releasing }) => {
                        spent.extend(old.filter(|_| is_releasing));
                        return Ok(());
                    }
                    MfsCommitStep::Respond(CommitOutcome::Raced | CommitOutcome::Unpinned) => break,
                    MfsCommitStep::Respond(CommitOutcome::Foreign) => return Err(foreign_outcome().into()),
                };
            }
            spent.extend(new);
            permit.queue().await?;
        }
        Err(NodeMfsError::Contended)
    }

    /// Applies a change to the root `before`, puts the resulting directories, and returns the new root.
    async fn store(&self, blocks: &dyn BlockAccess, before: Option<Cid>, change: &Change) -> Result<Cid, NodeMfsError> {
        let mut draft = MfsDraft::new(blocks, before).adding_only(self.only_adds);
        draft.apply(change).await?;
        let StoredMfsDraft { root, blocks, .. } = draft.store().await?;
        // Record the new blocks' links in the catalog before pinning. The pin would otherwise waste a step on
        // discovering that the links aren't recorded.
        try_join_all(blocks.iter().filter_map(DagNodeId::of).map(|dag_node| self.node.record_links(dag_node))).await?;
        Ok(root)
    }

    async fn hold(&self, root: &Cid) -> Result<Option<PinId>, NodeMfsError> {
        let pinned = self.node.pin_set().add(root, &PinOptions::default().named(MFS_PIN).exact_cid()).await?;
        let reader = &self.node.shared.reader;
        reader.come_up_to(Consistency::Confirmed { at_least: pinned.position }, reader.deadline()).await?;
        Ok(self.node.mfs_pin(Some(root))?)
    }
}

/// The source of the next MFS root.
#[derive(Clone, Copy)]
enum MfsRootSource<'a> {
    Change(&'a Change),
    Root(&'a Cid),
}

/// The maximum number of times that a large write is redone because a concurrent change modified its file.
const REWRITES_MAX: usize = 8;

/// Directories, and files larger than this, are pinned before the change takes the commit permit.
const EARLY_PIN_BYTES: u64 = 8 << 20;

/// How long a response waits for the blocks of the former root to be released.
const RELEASE_TIME_MAX: Duration = Duration::from_secs(1);
