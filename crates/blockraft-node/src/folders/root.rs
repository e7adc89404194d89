//! Reads the root of the mutable folders, and publishes changes.

use core::time::Duration;

use blockraft_blocks::Cid;
use blockraft_catalog::{FOLDERS_PIN, Label, PinId, PinMode, PinRoot, ReferenceChange, Target, Vertex};
use blockraft_files::mutable::{Change, Draft, FolderError, StoredDraft};
use blockraft_files::{BlockAccess, Keeping};
use blockraft_member::consistency::Consistency;
use blockraft_member::write_error::WriteError;
use blockraft_types::Position;
use blockraft_wire::client::PinOptions;
use futures::future::try_join_all;
use thiserror::Error;

use crate::folders::turn::Turn;
use crate::node::Node;
use crate::pins::graph::PinError;
use crate::pins::pin_set::PinSet;
use crate::pins::references::ReferenceError;
use crate::read::read_error::ReadError;

/// Changes of the mutable folders through one node. Each change is linearizable, and takes effect once.
///
/// While the value lives, no collection takes the blocks of a root that the value has seen, or blocks that are put.
///
/// # Examples
/// ```
/// use blockraft_files::BlockAccess;
/// use blockraft_files::mutable::Change;
/// use blockraft_node::Node;
///
/// async fn make_folder(node: &Node, blocks: &dyn BlockAccess) -> Result<(), Box<dyn std::error::Error>> {
///     let folders = node.open_folders().await?;
///     folders.change(blocks, &Change::MakeFolder { path: "/photos".parse()?, parents: false, naming: None }).await?;
///     folders.close().await;
///     Ok(())
/// }
/// ```
#[derive(Debug)]
pub struct Folders {
    node: Node,
    keeping: Keeping<PinSet>,
    only_adds: bool,
}

/// Why the mutable folders weren't changed, or aren't known to be.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FoldersError {
    /// The change doesn't fit the folders, or blocks can't be read or put.
    #[error(transparent)]
    Change(#[from] FolderError),
    /// The new root can't be kept: blocks of copied content are absent, for example.
    #[error(transparent)]
    Pin(#[from] PinError),
    /// The root can't be read.
    #[error("reading the root of the mutable folders")]
    Read(#[from] ReadError),
    /// A write isn't known to have happened.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// Other changes won every race.
    #[error("others changed the folders first, {ATTEMPTS_MAX} times in a row; try again")]
    Contended,
}

impl Node {
    /// The root of the mutable folders as of now; `None` before the first change.
    ///
    /// After a further change, a collection may take the blocks of this root. [`Folders::draft`] prevents that.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn folders_root(&self) -> Result<Option<Cid>, ReadError> {
        let found = self.reference(Label::folders_reference(), Consistency::Linearizable).await?;
        Ok(found.value.map(|reference| reference.target.0))
    }

    /// Opens an import for changes of the mutable folders.
    ///
    /// # Errors
    /// See [`FoldersError`]. [`WriteError::MemberTooOld`] until all members run release 0.2.0.
    pub async fn open_folders(&self) -> Result<Folders, FoldersError> {
        self.finish_upgrade().await?;
        Ok(Folders { node: self.clone(), keeping: Keeping::begin(self.pin_set()).await?, only_adds: false })
    }
}

impl Folders {
    /// Refuses changes that replace, alter or remove an entry.
    #[must_use]
    pub const fn adding_only(mut self, only_adds: bool) -> Self {
        self.only_adds = only_adds;
        self
    }

    /// The folders as of now, to read from or to [write](Draft::write) a file for.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn draft<'a>(&self, blocks: &'a dyn BlockAccess) -> Result<Draft<'a>, ReadError> {
        Ok(Draft::new(blocks, self.node.folders_root().await?).adding_only(self.only_adds))
    }

    /// Applies a change to the latest root. `blocks` has to be an access to this cluster.
    ///
    /// # Errors
    /// See [`FoldersError`]. Only after [`WriteError::Unknown`], or if the future is dropped, may the change have happened.
    pub async fn change(&self, blocks: &dyn BlockAccess, change: &Change) -> Result<(), FoldersError> {
        let mut changed = self.publish(blocks, change).await;
        let Change::Write(written) = change else { return changed };
        for _ in 0..REWRITES_MAX {
            if !matches!(changed, Err(FoldersError::Change(FolderError::Overtaken))) {
                break;
            }
            // Other changes go on meanwhile.
            let again = self.draft(blocks).await?.rewrite(written).await?;
            changed = self.publish(blocks, &Change::Write(again)).await;
        }
        changed
    }

    /// Ends the import. Dropping the value does so in the background.
    pub async fn close(self) {
        self.keeping.end().await;
    }

    async fn publish(&self, blocks: &dyn BlockAccess, change: &Change) -> Result<(), FoldersError> {
        // The first pin of large content takes long, and other changes needn't wait meanwhile.
        let large = change.content().filter(|content| EARLY_PIN_BYTES < content.total_size);
        let mut spent = Vec::new();
        if let Some(content) = large {
            spent.extend(self.hold(&content.cid).await?);
        }
        let changed = self.change_in_turn(blocks, change, &mut spent).await;
        for pin in spent {
            // The catalog spares the pin of the present root. The leader releases what a failure leaves.
            let _left_to_the_leader = self.node.release_pin(pin, RELEASE_TIME_MAX).await;
        }
        changed
    }

    /// Adds the pins that the change has no more use for to `spent`.
    async fn change_in_turn(
        &self,
        blocks: &dyn BlockAccess,
        change: &Change,
        spent: &mut Vec<PinId>,
    ) -> Result<(), FoldersError> {
        let mut turn = Turn::take(&self.node).await?;
        for _ in 0..ATTEMPTS_MAX {
            let before = self.node.folders_root().await?;
            let mut draft = Draft::new(blocks, before.clone()).adding_only(self.only_adds);
            draft.apply(change).await?;
            let StoredDraft { root, blocks, .. } = draft.store().await?;
            if before.as_ref() == Some(&root) {
                return Ok(());
            }
            // The pin would find the missing links too, but only one level per step.
            try_join_all(blocks.iter().filter_map(Vertex::of).map(|vertex| self.node.record_links(vertex))).await?;
            let new = self.hold(&root).await?;
            let old = self.pin_of(before.as_ref(), Position::ZERO).await?;
            let (name, expected, target) = (Label::folders_reference(), before.map(Target), Some(Target(root)));
            match self.node.change_reference(ReferenceChange { name, expected, target }).await {
                Ok(_) => {
                    spent.extend(old);
                    return Ok(());
                }
                Err(ReferenceError::Differs { .. }) => spent.extend(new),
                // Another change with the same result has released the shared pin.
                Err(ReferenceError::NotPinned) => {}
                Err(ReferenceError::Write(error)) => return Err(error.into()),
            }
            turn.queue().await?;
        }
        Err(FoldersError::Contended)
    }

    async fn hold(&self, root: &Cid) -> Result<Option<PinId>, FoldersError> {
        let pinned = self.node.pin_set().add(root, &PinOptions::default().named(FOLDERS_PIN).exact_cid()).await?;
        Ok(self.pin_of(Some(root), pinned.position).await?)
    }

    async fn pin_of(&self, root: Option<&Cid>, at_least: Position) -> Result<Option<PinId>, ReadError> {
        let Some(root) = root.and_then(PinRoot::of) else { return Ok(None) };
        let found = self.node.shared.reader.look_up(Consistency::Confirmed { at_least }, move |rows| {
            rows.find_pins(&root.vertex(), PinMode::Recursive, &Label::folders_pin())
        });
        Ok(found.await?.value.into_iter().find(|(_, pin)| pin.spelled_root() == root).map(|(id, _)| id))
    }
}

/// After one lost race, a change waits in the queue. Further losses are rare.
const ATTEMPTS_MAX: usize = 64;

/// How often a long write is repeated because others changed its file.
const REWRITES_MAX: usize = 8;

/// Content with more bytes is pinned before the change takes its turn.
const EARLY_PIN_BYTES: u64 = 8 << 20;

/// How long an answer waits until the blocks of the former root are given back.
const RELEASE_TIME_MAX: Duration = Duration::from_secs(1);
