//! Small changes of the mutable folders, without an import.

use core::fmt;
use std::sync::Arc;

use blockraft_catalog::Vertex;
use blockraft_files::BlockAccess;
use blockraft_files::mutable::{Change, FolderError, FolderPath, WriteOptions};
use blockraft_member::write_error::WriteError;
use bytes::Bytes;
use tokio::sync::oneshot;

use crate::folders::group::serve;
use crate::folders::inbox::{Edit, Fate, Halt, Job};
use crate::folders::root::{FoldersError, RELEASE_TIME_MAX};
use crate::folders::stage::Stage;
use crate::node::Node;

/// A short cut for small changes of the mutable folders. Concurrent changes through a node share one commit, which mostly
/// is one log entry. Each change is linearizable, and takes effect once.
///
/// A call returns false, without an effect, if the change is large, if this node lacks a copy of a needed block, or if a
/// member runs an earlier release. Then use [`Node::open_folders`], which works for every change.
#[derive(Clone)]
pub struct QuickFolders {
    node: Node,
    only_adds: bool,
    payer: Option<Arc<dyn BlockAccess>>,
}

impl Node {
    /// The short cut for small changes of the mutable folders.
    #[must_use]
    pub fn quick_folders(&self) -> QuickFolders {
        QuickFolders { node: self.clone(), only_adds: false, payer: None }
    }
}

impl QuickFolders {
    /// Refuses changes that replace, alter or remove an entry.
    #[must_use]
    pub const fn adding_only(mut self, only_adds: bool) -> Self {
        self.only_adds = only_adds;
        self
    }

    /// Puts the new blocks through an access to this cluster, such as one that charges a quota. Each change then has a
    /// commit of its own.
    #[must_use]
    pub fn putting_through(self, blocks: Arc<dyn BlockAccess>) -> Self {
        Self { payer: Some(blocks), ..self }
    }

    /// Applies a change to the latest root.
    ///
    /// # Errors
    /// See [`FoldersError`]. Only after [`WriteError::Unknown`], or if the future is dropped, may the change have happened.
    pub async fn try_change(&self, change: &Change) -> Result<bool, FoldersError> {
        let links = match change.content() {
            Some(content) => Stage::new(&self.node).unheld_links(&content.cid).await,
            None => Some(Vec::new()),
        };
        let Some(links) = links else { return Ok(false) };
        self.submit(Edit::Change(Box::new(change.clone())), links).await
    }

    /// Writes bytes into the latest version of a file.
    ///
    /// # Errors
    /// As [`try_change`](Self::try_change).
    pub async fn try_write(&self, path: FolderPath, options: WriteOptions, bytes: Bytes) -> Result<bool, FoldersError> {
        self.submit(Edit::Write(path, options, bytes), Vec::new()).await
    }

    async fn submit(&self, edit: Edit, links: Vec<(Vertex, Vec<Vertex>)>) -> Result<bool, FoldersError> {
        let Self { node, only_adds, payer } = self.clone();
        if !node.shared.releases.knows_upkeep() {
            return Ok(false);
        }
        let removes = matches!(&edit, Edit::Change(change) if matches!(**change, Change::Remove { .. }));
        let (caller, fate) = oneshot::channel();
        if node.shared.folders_inbox.push(Job { edit, only_adds, payer, links, caller }) {
            tokio::spawn(serve(node));
        }
        match fate.await.map_err(|_| WriteError::Unknown { reason: "the commit of the change broke off" })? {
            Fate::Done(releasing) => {
                // A collection after a removal should find the garbage.
                if let Some(pin) = releasing.filter(|_| removes) {
                    let _left_to_the_leader = self.node.release_pin(pin, RELEASE_TIME_MAX).await;
                }
                Ok(true)
            }
            Fate::Refused(error) => Err(error.into()),
            Fate::Halted(Halt::Deferred) => Ok(false),
            Fate::Halted(Halt::Read(error)) => Err(error.into()),
            Fate::Halted(Halt::Put(error)) => Err(FolderError::Access(error).into()),
            Fate::Halted(Halt::Write(error)) => Err(error.into()),
        }
    }
}

impl fmt::Debug for QuickFolders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QuickFolders").field("only_adds", &self.only_adds).finish_non_exhaustive()
    }
}
