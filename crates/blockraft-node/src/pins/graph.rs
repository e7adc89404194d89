//! Graphs of blocks: their links, pins and collection.

use core::time::Duration;

use blockraft_blocks::Multihash;
use blockraft_catalog::{
    AsOf, CollectOutcome, Command, Completeness, GraphCommand, GraphOutcome, LinkOutcome, Links, Missing, Names,
    Outcome, PinId, PinMode, PinOutcome, RootPage, RowPage, Vertex,
};
use blockraft_graph::links::LinksError;
use blockraft_member::consistency::Consistency;
use blockraft_member::write_error::{Obstacle, WriteError};
use blockraft_types::{NodeId, Position};
use futures::StreamExt;
use futures::stream;
use thiserror::Error;

use crate::answer::{Answer, Written};
use crate::node::Node;
use crate::read::read_error::ReadError;

/// Why the links of a block were not recorded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LinkError {
    /// The block is absent: put it first.
    #[error("the block isn't here, so its links weren't recorded")]
    Absent,
    /// The block has links under [as many](blockraft_catalog::bond::CODECS_MAX) other codecs as allowed.
    #[error("the block's links are known under too many other codecs")]
    TooManyCodecs,
    /// The write isn't known to have happened.
    #[error(transparent)]
    Write(#[from] WriteError),
}

/// Why a pin was not set, or not taken away.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PinError {
    /// Part of the graph is missing, so no block was pinned.
    #[error("{} of the blocks to be pinned, or their links, are missing at {position}", missing.len())]
    Incomplete {
        /// The missing blocks and links, nearest to the root first, [`MISSING_MAX`] at most. Empty if they came in the
        /// meantime.
        missing: Vec<Missing>,
        /// The position as of which the parts are missing.
        position: Position,
    },
    /// The pin would cover more than [allowed](blockraft_catalog::PinLimits): pin parts of the graph.
    #[error("the graph is too large for one pin; pin its parts")]
    TooLarge,
    /// The root has links and pins under [as many](blockraft_catalog::bond::CODECS_MAX) other codecs as allowed.
    #[error("the block is known under too many other codecs")]
    TooManyCodecs,
    /// The links of a block can't be read.
    #[error("reading the links of block {}", vertex.multihash)]
    Links {
        /// The block, and the codec of the link that leads there.
        vertex: Vertex,
        /// The reason.
        #[source]
        source: LinksError,
    },
    /// The graph is too large for a pin that is set at once. A gradual pin needs a member to be upgraded, or connected,
    /// before.
    #[error("the graph is too large for one pin while member {node} isn't known to run a release with gradual pins")]
    MemberTooOld {
        /// The member.
        node: NodeId,
    },
    /// A pin with the same root, mode and name has other notes, and stays as it is.
    #[error("the pin exists with other metadata: remove the pin first, or choose another name")]
    OtherNotes,
    /// The gradual pin doesn't exist, or is being released.
    #[error("pin {pin} doesn't exist any more")]
    Gone {
        /// The pin.
        pin: PinId,
    },
    /// The write isn't known to have happened.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The graph is incomplete, and the missing parts couldn't be determined.
    #[error("the graph is incomplete; finding what is missing")]
    Read(#[from] ReadError),
}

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
    /// A pin takes hold of its blocks, which nothing else may protect. Try again later.
    #[error(
        "a graph is being pinned: nothing is collected until the pin is complete, or hasn't got on for two minutes"
    )]
    Pinning,
    /// The outcome for a block is unknown.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The blocks couldn't be listed.
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl Node {
    /// Records the links of a block, which a recursive [pin](Self::pin) follows.
    ///
    /// The first record stands as long as the block is visible. Raw blocks need no record. The links aren't compared
    /// with the block's bytes: the caller decodes the block, and is trusted.
    ///
    /// # Errors
    /// See [`LinkError`].
    pub async fn link(&self, parent: Vertex, links: Links) -> Result<Written, LinkError> {
        let (written, _) = self.command(Command::Link { parent, links }).await?;
        match LinkOutcome::try_from(written.outcome).map_err(WriteError::from)? {
            LinkOutcome::Linked | LinkOutcome::AlreadyLinked => Ok(written),
            LinkOutcome::Absent => Err(LinkError::Absent),
            LinkOutcome::TooManyCodecs => Err(LinkError::TooManyCodecs),
        }
    }

    /// Pins a block, or all blocks reachable from it, provided that all of them are present.
    ///
    /// Pinned blocks can't be deleted or [collected](Self::collect) until the pin is removed. Open an
    /// [import](Self::open_import) around putting and pinning, so that no block is collected in between.
    ///
    /// # Errors
    /// See [`PinError`].
    pub async fn pin(&self, root: Vertex, mode: PinMode) -> Result<Written, PinError> {
        let (written, _) = self.command(Command::Pin { root, mode }).await?;
        match PinOutcome::try_from(written.outcome).map_err(WriteError::from)? {
            PinOutcome::Pinned | PinOutcome::AlreadyPinned => Ok(written),
            PinOutcome::Incomplete => {
                let since = Consistency::Confirmed { at_least: written.position };
                let Answer { value, position } = self.reach(root, since).await?;
                let missing = if let Completeness::Incomplete { missing } = value { missing } else { Vec::new() };
                Err(PinError::Incomplete { missing, position })
            }
            PinOutcome::TooLarge => Err(PinError::TooLarge),
            PinOutcome::TooManyCodecs => Err(PinError::TooManyCodecs),
        }
    }

    /// Removes a pin; blocks without another pin may then be deleted or collected.
    ///
    /// If the pin doesn't exist, the outcome is [`Outcome::NotPinned`]. The
    /// blocks of a large graph are given back in steps, which may go on for a while after the answer. A gradual pin with
    /// a name stays: see [`release_pin`](Self::release_pin).
    ///
    /// A node that hasn't applied the cluster's first gradual pin, and can't catch up within the time of a request,
    /// removes only the immediate pin.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn unpin(&self, root: Vertex, mode: PinMode) -> Result<Written, WriteError> {
        let (written, _) = self.command(Command::Unpin { root, mode }).await?;
        // A follower must apply the entry first: even the cluster's first gradual pin may be among the entries before.
        let gradual = self.shared.reader.nameless_pin(root, mode, written.position.index).await;
        let has_gradual_pins = || self.shared.rows.knows_gradual_pins().unwrap_or(true);
        if gradual.is_err() && written.outcome == Outcome::Unpinned && !has_gradual_pins() {
            // As in the first release, a node that is far behind can unpin.
            return Ok(written);
        }
        // The immediate pin may be gone, and the fate of the other isn't known.
        let gradual = gradual.map_err(|_| WriteError::Unknown { reason: "looking for a gradual pin failed" })?;
        let Some(pin) = gradual else { return Ok(written) };
        let position = self.release_pin(pin, RELEASE_TIME_MAX).await?.position();
        Ok(Written { outcome: Outcome::Unpinned, position })
    }

    /// Lists pins by the multihash of their root, on a page of at most `limit` blocks with links or pins behind `after`.
    ///
    /// A page may be empty without being the last. Gradual pins with a name, and those that lack blocks, are in
    /// [`all_pins`](Self::all_pins) only.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn pins(
        &self,
        after: Option<Multihash>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<Answer<RootPage>, ReadError> {
        self.shared.reader.look_up(consistency, move |rows| rows.pinned_roots(after, limit)).await
    }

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
    /// were put or found while a still open [import](Self::open_import) was open. While a member of an earlier release
    /// takes part, or an import from before the first collection is open, or a pin takes hold of its blocks, nothing goes.
    ///
    /// # Errors
    /// See [`CollectError`].
    pub async fn collect(&self, after: Option<Multihash>, limit: usize) -> Result<Collected, CollectError> {
        let AsOf { position, value: page } =
            self.shared.reader.collectable(after, limit, Consistency::Linearizable).await?;
        let names: Vec<Multihash> = page.rows.iter().map(|(multihash, _)| *multihash).collect();
        if names.is_empty() && after.is_some() {
            return Ok(Collected { next: page.next, ..Collected::default() });
        }
        let is_pinning = self.shared.collection.is_pinning(&self.shared.rows);
        if is_pinning.map_err(|error| ReadError::Storage { what: error.to_string() })? {
            return Err(CollectError::Pinning);
        }
        // A page has no more rows than a command has names. The first page makes a command in any case: imports that
        // are opened later then protect only what they find.
        let names = Names::new(names).unwrap_or_default();
        // A block that is put again after this look stays.
        let command = GraphCommand::CollectOlder { names, before: position.index.next() };
        match self.graph_command(command).await {
            Ok((GraphOutcome::Collected { blocks, bytes }, _)) => {
                Ok(Collected { blocks: blocks.into(), bytes, next: page.next })
            }
            Ok((GraphOutcome::CollectionHeld, _)) => Err(CollectError::Held),
            Ok(_) => Err(foreign_outcome().into()),
            Err(WriteError::MemberTooOld { .. } | WriteError::NotProposed { reason: Obstacle::Invalid, .. }) => {
                self.collect_singly(page).await
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Collects a page by commands that all releases know.
    async fn collect_singly(&self, page: RowPage) -> Result<Collected, CollectError> {
        let mut collected = Collected { next: page.next, ..Collected::default() };
        let mut under_way = stream::iter(page.rows)
            .map(|(multihash, row)| async move {
                let (written, _) = self.command(Command::Collect { multihash }).await?;
                Ok::<_, WriteError>((CollectOutcome::try_from(written.outcome)?, row))
            })
            .buffer_unordered(SIDE_BY_SIDE_MAX);
        while let Some(done) = under_way.next().await {
            match done? {
                (CollectOutcome::Collected, row) => {
                    collected.blocks += 1;
                    collected.bytes += u64::from(row.length);
                }
                (CollectOutcome::HeldByImport, _) => return Err(CollectError::Held),
                // The block was pinned or deleted after the page was read.
                (CollectOutcome::HeldByPin | CollectOutcome::Absent, _) => {}
            }
        }
        Ok(collected)
    }

    /// Whether a recursive pin of `root` would succeed now, and otherwise the missing blocks and links.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn reach(&self, root: Vertex, consistency: Consistency) -> Result<Answer<Completeness>, ReadError> {
        self.shared.reader.reach(root, MISSING_MAX, consistency).await
    }
}

pub(crate) const fn foreign_outcome() -> WriteError {
    WriteError::Unknown { reason: "the answer is the outcome of another command" }
}

/// Limit for the list of missing blocks and links.
pub const MISSING_MAX: usize = 1_000;

/// How long a request gives the blocks of a gradual pin back. The leader does the rest.
const RELEASE_TIME_MAX: Duration = Duration::from_secs(2);

/// How many blocks of a page are collected at once: as many commands ride in few entries.
const SIDE_BY_SIDE_MAX: usize = 64;

#[cfg(test)]
pub(crate) mod tests;
