//! Walks down a stored DAG and records its links in batches, without waiting for a commit at each level.

use std::collections::{BTreeSet, HashSet};
use std::mem;

use blockraft_blocks::Cid;
use blockraft_blocks::stand_in::StandIn;
use blockraft_catalog::{Command, Links, Vertex};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::Position;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::sync::SemaphorePermit;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use crate::answer::Written;
use crate::node::Node;
use crate::pins::graph::{LinkError, PinError, linked};
use crate::pins::linking::{LINK_READS_MAX, links_of};
use crate::read::read_error::ReadError;
use crate::read::reader::{LOOKED_UP_HERE_MAX, storage};
use crate::runtime;

impl Node {
    /// Records the links of `wanted` and of the blocks below, until `deadline`, but of one block at least. Returns the
    /// position of the last record. This replica must have applied the puts of `wanted`.
    ///
    /// Blocks below `wanted` are only read ahead: the walk may skip them, and their errors just end it. The pin asks for
    /// such a block when it gets there, so its status names the block that failed.
    pub(crate) fn record_below(
        &self,
        wanted: Vec<Vertex>,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Position, PinError>> {
        Box::pin(async move {
            let mut walk = Walk {
                node: self,
                deadline,
                wanted: wanted.iter().copied().collect(),
                ahead: wanted,
                met: HashSet::new(),
                has_read: false,
                has_failed: false,
                position: Position::ZERO,
            };
            while !walk.ahead.is_empty() && !walk.is_over() {
                let mut batch = Vec::new();
                let read = walk.read(&mut batch).await;
                walk.record(batch).await?;
                read?;
            }
            Ok(walk.position)
        })
    }

    /// The links of a block, and the position of their record if they are too wide to wait for a batch.
    async fn links_for_batch(&self, vertex: Vertex) -> Result<Option<(Links, Option<Position>)>, PinError> {
        // A confirmed read would renew each old block with its own log entry. `Walk::record` renews a batch at once.
        let Some((links, wide)) = self.read_links(vertex, Consistency::Local).await? else { return Ok(None) };
        if wide.is_none() {
            return Ok(Some((links, None)));
        }
        let position = recorded_at(vertex, self.link(vertex, links.clone()).await)?;
        Ok(position.map(|position| (links, Some(position))))
    }

    /// Reads one block and records its links; `None` if the block is gone.
    pub(crate) async fn record_links(&self, vertex: Vertex) -> Result<Option<Position>, PinError> {
        let Some((links, _wide)) = self.read_links(vertex, Consistency::default()).await? else { return Ok(None) };
        recorded_at(vertex, self.link(vertex, links).await)
    }

    /// The links of a block; `None` if the block is gone. Wide links come with a permit to hold until they are recorded.
    async fn read_links(
        &self,
        vertex: Vertex,
        consistency: Consistency,
    ) -> Result<Option<(Links, Option<SemaphorePermit<'_>>)>, PinError> {
        // The blocks and wide links of all requests together take a bounded part of the memory.
        let place = self.shared.link_reads.acquire().await.map_err(|_| WriteError::Stopping)?;
        let Some(block) = self.get(vertex.multihash, consistency).await?.value else { return Ok(None) };
        let links = if block.bytes().len() <= DECODED_HERE_BYTES_MAX {
            links_of(vertex, block.bytes())?
        } else {
            runtime::spawn_blocking(move || links_of(vertex, block.bytes()))
                .await
                .map_err(|_| WriteError::Stopping)??
        };
        let place = links.is_wide().then_some(place);
        Ok(Some((links, place)))
    }
}

struct Walk<'a> {
    node: &'a Node,
    deadline: Instant,
    wanted: BTreeSet<Vertex>,
    /// A stack, since a depth-first walk keeps fewer vertices waiting.
    ahead: Vec<Vertex>,
    /// Recent vertices, whose records this replica may not have yet.
    met: HashSet<Vertex>,
    has_read: bool,
    has_failed: bool,
    position: Position,
}

impl Walk<'_> {
    fn is_over(&self) -> bool {
        self.has_failed || (self.has_read && self.deadline <= Instant::now())
    }

    /// Fills `batch`. No read outlasts the call, since it would keep other pins from reading during the commit.
    async fn read(&mut self, batch: &mut Vec<(Vertex, Links)>) -> Result<(), PinError> {
        let (node, mut reading, mut batch_links) = (self.node, FuturesUnordered::new(), 0);
        let mut leaves = Vec::new();
        while !self.is_over() {
            let has_room =
                batch.len() + leaves.len() + reading.len() < BATCH_BLOCKS_MAX && batch_links < BATCH_LINKS_MAX;
            if has_room
                && reading.len() < LINK_READS_MAX
                && let Some(vertex) = self.ahead.pop()
            {
                consume_budget().await;
                if !self.meet(vertex) {
                    continue;
                }
                if node.shared.writer.recent_leaves.contains(&vertex) {
                    self.has_read = true;
                    leaves.push(vertex);
                    if LOOKED_UP_HERE_MAX <= leaves.len() {
                        self.add_leaves(mem::take(&mut leaves), batch)?;
                    }
                } else if !self.unlinked(vec![vertex])?.is_empty() {
                    reading.push(async move { (vertex, node.links_for_batch(vertex).await) });
                }
                continue;
            }
            let next = match self.has_read {
                true => timeout_at(self.deadline, reading.next()).await.unwrap_or_default(),
                false => reading.next().await,
            };
            let Some((vertex, found)) = next else { break };
            self.has_read = true;
            let Some((links, recorded)) = self.check(vertex, found)? else { continue };
            let below = links.as_slice().iter().filter(|link| !link.is_raw());
            let first = self.ahead.len();
            self.ahead.extend(below.take(VERTICES_MAX.saturating_sub(first)));
            // Blocks are usually stored in the order of their links.
            self.ahead[first..].reverse();
            match recorded {
                Some(position) => self.position = self.position.max(position),
                None => {
                    batch_links += links.as_slice().len();
                    batch.push((vertex, links));
                }
            }
        }
        self.add_leaves(leaves, batch)
    }

    fn add_leaves(&self, leaves: Vec<Vertex>, batch: &mut Vec<(Vertex, Links)>) -> Result<(), PinError> {
        batch.extend(self.unlinked(leaves)?.into_iter().map(|leaf| (leaf, Links::default())));
        Ok(())
    }

    async fn record(&mut self, batch: Vec<(Vertex, Links)>) -> Result<(), PinError> {
        let command = |(parent, links)| (parent, Command::Link { parent, links });
        let (vertices, commands): (Vec<_>, Vec<_>) = batch.into_iter().map(command).unzip();
        if !vertices.is_empty() {
            let (reader, consistency) = (&self.node.shared.reader, Consistency::default());
            let deadline = reader.deadline();
            reader.come_up_to(consistency, deadline).await?;
            if reader.rows.protects_imports() {
                // This read protects the blocks from garbage collection until the pin holds them.
                let names: Vec<_> = vertices.iter().map(|vertex| vertex.multihash).collect();
                let seen = reader.rows_of(&names, deadline).await?;
                reader.protected(&names, consistency, seen, deadline).await?;
            }
        }
        let done = self.node.shared.writer.run_many(&commands).await?;
        for (vertex, done) in vertices.into_iter().zip(done) {
            self.position = self.position.max(done.settled.position);
            self.check(vertex, recorded_at(vertex, linked(done.settled.into())))?;
        }
        self.node.shared.reader.freshness.returned(self.position);
        Ok(())
    }

    /// Remembers `vertex`, and returns whether it is new to the walk.
    fn meet(&mut self, vertex: Vertex) -> bool {
        if VERTICES_MAX <= self.met.len() {
            // At worst, a few blocks are read twice.
            self.met.clear();
        }
        self.met.insert(vertex)
    }

    fn unlinked(&self, vertices: Vec<Vertex>) -> Result<Vec<Vertex>, ReadError> {
        self.node.shared.rows.unlinked(vertices).map_err(storage)
    }

    /// Ends the walk at an error, and returns only the errors of wanted vertices.
    fn check<T>(&mut self, vertex: Vertex, result: Result<Option<T>, PinError>) -> Result<Option<T>, PinError> {
        self.has_failed |= result.is_err();
        result.or_else(|error| if self.wanted.contains(&vertex) { Err(error) } else { Ok(None) })
    }
}

/// The position of a block's link record; `None` if the block is gone.
fn recorded_at(vertex: Vertex, linked: Result<Written, LinkError>) -> Result<Option<Position>, PinError> {
    match linked {
        Ok(written) => Ok(Some(written.position)),
        Err(LinkError::Absent) => Ok(None),
        Err(LinkError::TooManyCodecs) => {
            warn!(block = %Cid::v1(StandIn::unmarked(vertex.codec), vertex.multihash), "codecs_full");
            Err(PinError::TooManyCodecs)
        }
        Err(LinkError::Write(error)) => Err(error.into()),
    }
}

/// Only longer blocks are worth a switch to a blocking thread.
const DECODED_HERE_BYTES_MAX: usize = 8 << 10;

/// A batch is full with so many blocks, or so many links. Other writes wait while its entry is applied.
const BATCH_BLOCKS_MAX: usize = 512;
const BATCH_LINKS_MAX: usize = 10_000;

/// The limit for a walk's waiting vertices, and for those that it remembers.
const VERTICES_MAX: usize = 1 << 14;

#[cfg(test)]
mod tests;
