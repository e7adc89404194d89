//! Collection on request, page by page.

use blockraft_blocks::Multihash;
use blockraft_catalog::{AsOf, CatalogReader, GraphCommand, GraphOutcome, Names, RowPage};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::graph::Sweep;
use futures::future::BoxFuture;
use thiserror::Error;

use crate::answer::Answer;
use crate::node::Node;
use crate::read::read_error::ReadError;
use crate::write::once::foreign_outcome;

/// The result of collecting one page of unpinned blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Collected {
    /// Blocks made invisible.
    pub blocks: u64,
    /// Their total length in bytes.
    pub bytes: u64,
    /// Start of the next page; `None` after the last page.
    pub next: Option<Multihash>,
}

/// Why a page wasn't collected, or only in part.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum CollectError {
    /// An import is open that may need any block. Try again later.
    #[error("an import is open that may need any block: nothing is collected until it has ended")]
    Held,
    /// A large pin takes hold of its blocks, which nothing else may protect. [`Node::collection_pause`] names the pin.
    #[error("a DAG is being pinned: nothing is collected until the pin is complete, or has stalled for two minutes")]
    Pinning,
    /// A [comparison](Node::catalog_audit) has found the members' catalogs unequal or miscounted.
    #[error("garbage collection is stopped: the members' catalogs differ or have wrong counts; see `blockraft status`")]
    Suspect,
    /// The outcome for a block is unknown.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The blocks couldn't be listed.
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl Node {
    /// Counts the blocks that [`collect`](Self::collect) would take on the same page.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn collectable(&self, after: Option<Multihash>, limit: usize) -> Result<Collected, ReadError> {
        let page = self.shared.reader.collectable(after, limit, Consistency::Linearizable).await?.value;
        let bytes = page.rows.iter().map(|(_, row)| u64::from(row.length)).sum();
        Ok(Collected { blocks: page.rows.len() as u64, bytes, next: page.next })
    }

    /// Makes unpinned blocks invisible, on a page of at most `limit` rows of the listing behind `after`.
    ///
    /// Writes go on meanwhile. **Every block that isn't pinned goes**, also a block put a moment ago. Blocks stay that
    /// were put or found while a still open [import](Self::open_import) was open. While an import from before the
    /// first collection is open, or a large pin takes hold of its blocks, nothing is deleted. The blocks of a small
    /// incomplete pin stay, and so does the current content of every reference.
    ///
    /// # Errors
    /// See [`CollectError`].
    pub async fn collect(&self, after: Option<Multihash>, limit: usize) -> Result<Collected, CollectError> {
        self.collect_page(after, self.page_to_collect(after, limit).await?).await
    }

    /// Collects a page like [`collect`](Self::collect). Also counts the spared blocks, and names the removed ones.
    ///
    /// # Errors
    /// See [`CollectError`].
    pub async fn sweep(
        &self,
        after: Option<Multihash>,
        limit: usize,
    ) -> Result<Answer<(Sweep, Vec<Multihash>)>, CollectError> {
        self.sweep_page(after, self.page_to_collect(after, limit).await?).await
    }

    pub(super) async fn sweep_page(
        &self,
        after: Option<Multihash>,
        page: AsOf<RowPage>,
    ) -> Result<Answer<(Sweep, Vec<Multihash>)>, CollectError> {
        let (unpinned, mut sweep, mut removed) = (page.value.rows.clone(), Sweep::default(), Vec::new());
        let collected = self.collect_page(after, page).await?;
        sweep.next = collected.next;
        // A lower count needs a look at the rows: blocks were spared, or a leader change repeated the command.
        let is_complete = collected.blocks == unpinned.len() as u64;
        let names = if is_complete { Vec::new() } else { unpinned.iter().map(|(name, _)| *name).collect() };
        let look = move |rows: &CatalogReader<_>| rows.visible_many(&names);
        let left = self.shared.reader.look_up(Consistency::Linearizable, look).await;
        let Answer { value: left, position } =
            left.map_err(|_| WriteError::Unknown { reason: "counting the collected blocks failed" })?;
        let mut left = left.into_iter();
        for (name, row) in unpinned {
            if left.next().flatten().is_some() {
                sweep.spared_blocks += 1;
                sweep.spared_bytes += u64::from(row.length);
            } else {
                sweep.blocks += 1;
                sweep.bytes += u64::from(row.length);
                removed.push(name);
            }
        }
        Ok(Answer { value: (sweep, removed), position })
    }

    /// An unpin that a failover interrupts returns while its pin still holds blocks. The first page finishes such pins.
    async fn page_to_collect(&self, after: Option<Multihash>, limit: usize) -> Result<AsOf<RowPage>, ReadError> {
        if after.is_none() {
            let pins = self.shared.reader.releasing_pins().await?;
            self.give_back(pins.value, pins.position).await;
        }
        self.shared.reader.collectable(after, limit, Consistency::Linearizable).await
    }

    pub(super) fn collect_page(
        &self,
        after: Option<Multihash>,
        AsOf { position, value: page }: AsOf<RowPage>,
    ) -> BoxFuture<'_, Result<Collected, CollectError>> {
        Box::pin(async move {
            let names: Vec<Multihash> = page.rows.iter().map(|(multihash, _)| *multihash).collect();
            if names.is_empty() && after.is_some() {
                return Ok(Collected { next: page.next, ..Collected::default() });
            }
            if !names.is_empty() {
                self.hold_all_references().await?;
            }
            let unneeded =
                self.shared.reader.unneeded(names.into_iter().collect()).await?.ok_or(CollectError::Pinning)?;
            // A page has no more rows than a command has names. The first page makes a command in any case: imports that
            // are opened later then protect only what they find.
            let names = Names::new(Vec::from_iter(unneeded)).unwrap_or_default();
            // A block that is put again after this look stays.
            let command = GraphCommand::CollectOlder { names, before: position.index.next() };
            match self.graph_command(command).await?.0 {
                GraphOutcome::Collected { blocks, bytes } => {
                    Ok(Collected { blocks: blocks.into(), bytes, next: page.next })
                }
                GraphOutcome::CollectionHeld => {
                    let is_suspect = self.shared.reader.read_aside(CatalogReader::is_suspect).await?;
                    Err(if is_suspect { CollectError::Suspect } else { CollectError::Held })
                }
                _ => Err(foreign_outcome().into()),
            }
        })
    }
}
