//! A read of one block as a state machine without I/O.
//!
//! The machine returns the next step, given the results so far. It never waits, so a simulator reads by the same rules
//! as a node. This module implements the guarantee of `Confirmed`: presence may be stale only with respect to deletes
//! younger than an election timeout, absence never.
//!
//! A read index is normally confirmed by a round of heartbeats. With three voters, the request of an up-to-date
//! follower replaces the round.

use std::sync::Arc;

use blockraft_blocks::{Block, Multihash};
use blockraft_catalog::{BlockRecord, CatalogReader, ReadRowError, Table, ValueAtLogPosition};
use blockraft_types::{LogIndex, Position};

use crate::member::consistency::Consistency;
use crate::member::freshness::{FreshnessProof, MonotonicTime, ReadFreshness};

/// A read in progress.
///
/// Begin the read, then report the result of each [`ReadStep`].
#[derive(Clone, Debug)]
pub struct ReadMachine {
    multihash: Multihash,
    consistency: Consistency,
    want: BlockReadScope,
    state: ReadStage,
}

/// What a read returns: only the block's catalog record, or its bytes too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockReadScope {
    /// Only whether the block is present, and its catalog record.
    Row,
    /// The catalog record and the block's bytes.
    Bytes,
}

/// What the caller of `ReadMachine` must do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadStep {
    /// Obtain a new read index, wait until this node has applied the log up to both that index and `at_least`, then
    /// call [`on_caught_up`](ReadMachine::on_caught_up).
    CatchUp {
        /// A log index that this node must apply in addition to the read index.
        at_least: LogIndex,
    },
    /// Read this node's own copy, then call [`copied`](ReadMachine::copied).
    Copy,
    /// The copy is missing or damaged: get a good copy from a peer, then continue with [`ReadStep::Copy`].
    Repair {
        /// The length of the block according to the catalog.
        length: u32,
    },
    /// The read is finished.
    Respond(ValueAtLogPosition<Option<FoundBlock>>),
}

/// A present block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundBlock {
    /// The block's catalog record.
    pub row: BlockRecord,
    /// The bytes, if requested.
    pub block: Option<Block>,
}

/// The state of the node that a read's state machine reads at each step.
#[derive(Clone, Copy, Debug)]
pub struct ReplicaView<'a> {
    /// A reader for this replica's catalog.
    pub rows: &'a CatalogReader<Arc<dyn Table>>,
    /// The proof that this replica is up to date.
    pub freshness: &'a ReadFreshness,
    /// The current time.
    pub now: MonotonicTime,
}

#[derive(Clone, Debug)]
enum ReadStage {
    /// The block hasn't been looked up in the catalog yet, or must be looked up again.
    Coming,
    /// The block is in the catalog, and the local copy is being read or repaired.
    Reading(ValueAtLogPosition<BlockRecord>, ReadFreshnessBasis),
    /// The copy was read, but the freshness proof expired meanwhile, so the block's presence must be confirmed again.
    Doubting(Block),
}

/// Why the result of a catalog lookup is recent enough to be returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadFreshnessBasis {
    /// The catalog lookup already satisfies the requested consistency, however late the response is returned.
    Sufficient,
    /// A proof of freshness, taken before the look-up. The proof must still be valid when the response is returned.
    Freshness(FreshnessProof),
}

impl ReadMachine {
    /// Creates a read. Call [begin](Self::begin) next.
    #[must_use]
    pub const fn new(multihash: Multihash, consistency: Consistency, want: BlockReadScope) -> Self {
        Self { multihash, consistency, want, state: ReadStage::Coming }
    }

    /// The multihash of the block being read.
    #[must_use]
    pub const fn multihash(&self) -> Multihash {
        self.multihash
    }

    /// Begins the read, or begins again.
    ///
    /// # Errors
    /// The block's catalog record can't be read.
    pub fn begin(&mut self, replica_view: ReplicaView<'_>) -> Result<ReadStep, ReadRowError> {
        self.state = ReadStage::Coming;
        match self.consistency {
            Consistency::Linearizable => Ok(ReadStep::CatchUp { at_least: LogIndex::ZERO }),
            Consistency::Local => {
                let seen = self.look(replica_view)?;
                Ok(self.seen(seen, ReadFreshnessBasis::Sufficient))
            }
            Consistency::Confirmed { at_least } => {
                if let Some(proof) = fresh(at_least, replica_view) {
                    let seen = self.look(replica_view)?;
                    if seen.value.is_some() {
                        return Ok(self.seen(seen, ReadFreshnessBasis::Freshness(proof)));
                    }
                }
                // Catch up first: a block may be reported as absent only after a read index obtained for this request.
                Ok(ReadStep::CatchUp { at_least: at_least.index })
            }
        }
    }

    /// Reports that the read index and `at_least` are applied here.
    ///
    /// # Errors
    /// The block's catalog record can't be read.
    pub fn on_caught_up(&mut self, replica_view: ReplicaView<'_>) -> Result<ReadStep, ReadRowError> {
        let seen = self.look(replica_view)?;
        match core::mem::replace(&mut self.state, ReadStage::Coming) {
            ReadStage::Doubting(block) => {
                let found = seen.value.map(|row| FoundBlock { row, block: Some(block) });
                Ok(ReadStep::Respond(ValueAtLogPosition { position: seen.position, value: found }))
            }
            ReadStage::Coming | ReadStage::Reading(..) => Ok(self.seen(seen, ReadFreshnessBasis::Sufficient)),
        }
    }

    /// Reports the result of reading this node's own copy; `None` for a missing or damaged copy.
    ///
    /// # Errors
    /// The block's catalog record can't be read.
    pub fn copied(&mut self, copy: Option<Block>, replica_view: ReplicaView<'_>) -> Result<ReadStep, ReadRowError> {
        let ReadStage::Reading(ValueAtLogPosition { position, value: row }, basis) = self.state else {
            return self.begin(replica_view);
        };
        let Some(block) = copy else {
            // The block store returned no intact copy. Check the catalog again before treating that as damage: a delete
            // may have been applied since the first lookup.
            return match self.look(replica_view)?.value {
                Some(_) => Ok(ReadStep::Repair { length: row.length }),
                None => self.begin(replica_view),
            };
        };
        let still_hold = match basis {
            ReadFreshnessBasis::Sufficient => true,
            ReadFreshnessBasis::Freshness(proof) => replica_view.freshness.holds(proof, replica_view.now),
        };
        if still_hold {
            return Ok(ReadStep::Respond(ValueAtLogPosition {
                position,
                value: Some(FoundBlock { row, block: Some(block) }),
            }));
        }
        // The freshness proof expired because the read was slow or the process was paused. Keep the bytes, but catch up
        // and check that the block hasn't been deleted.
        self.state = ReadStage::Doubting(block);
        Ok(ReadStep::CatchUp { at_least: LogIndex::ZERO })
    }

    fn seen(&mut self, seen: ValueAtLogPosition<Option<BlockRecord>>, basis: ReadFreshnessBasis) -> ReadStep {
        let ValueAtLogPosition { position, value } = seen;
        match (value, self.want) {
            (Some(row), BlockReadScope::Bytes) => {
                self.state = ReadStage::Reading(ValueAtLogPosition { position, value: row }, basis);
                ReadStep::Copy
            }
            (row, BlockReadScope::Row | BlockReadScope::Bytes) => ReadStep::Respond(ValueAtLogPosition {
                position,
                value: row.map(|row| FoundBlock { row, block: None }),
            }),
        }
    }

    fn look(&self, replica_view: ReplicaView<'_>) -> Result<ValueAtLogPosition<Option<BlockRecord>>, ReadRowError> {
        replica_view.rows.visible(&self.multihash)
    }
}

/// The proof for serving a present block without contacting other nodes, if one is valid.
pub(crate) fn fresh(at_least: Position, replica_view: ReplicaView<'_>) -> Option<FreshnessProof> {
    let proof = replica_view.freshness.proof(replica_view.now)?;
    let applied = replica_view.rows.state().position.index;
    (at_least.index.max(replica_view.freshness.highest_returned()) <= applied).then_some(proof)
}
