//! A batch of reads as a state machine without I/O.
//!
//! Like [`ReadMachine`](crate::member::read_machine::ReadMachine), this machine only returns the next step. The caller
//! performs the step: either the node's read path, which waits, or a simulation, which doesn't.

use blockraft_catalog::{BlockRecord, ValueAtLogPosition};
use blockraft_types::{LogIndex, Position};

use crate::member::consistency::Consistency;
use crate::member::read_machine::{ReadFreshnessBasis, ReplicaView, fresh};

/// The progress of a batch of reads.
#[derive(Clone, Debug)]
pub struct BatchReadMachine {
    /// The log index that must be applied before the first lookup, unless the replica is already proven to be fresh.
    at_least: LogIndex,
    basis: ReadFreshnessBasis,
    rows: ValueAtLogPosition<Vec<Option<BlockRecord>>>,
    stage: BatchReadStage,
}

/// The next step that the caller of a batch read must perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchReadStep {
    /// Take a read index, wait until the read index and `at_least` are applied here, then continue with
    /// [`BatchReadStep::Look`].
    CatchUp {
        /// The minimum log index that this node must have applied, in addition to the read index.
        at_least: LogIndex,
    },
    /// Look up the catalog records of all blocks in one consistent view, then call
    /// [`looked`](BatchReadMachine::looked).
    Look,
    /// The [rows](BatchReadMachine::rows) are final: read the bytes, then call [`finish`](BatchReadMachine::finish), or
    /// respond if the bytes are already read.
    Stand,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BatchReadStage {
    Reading,
    /// A present block was deleted, and its bytes reclaimed, before they were read.
    Lacking,
    Finishing,
}

impl BatchReadMachine {
    /// Begins a batch of reads.
    #[must_use]
    pub fn begin(consistency: Consistency, replica_view: ReplicaView<'_>) -> (Self, BatchReadStep) {
        let proof = match consistency {
            Consistency::Confirmed { at_least } => fresh(at_least, replica_view),
            Consistency::Local | Consistency::Linearizable => None,
        };
        let must_apply = consistency.must_apply();
        let (basis, step) = match (proof, must_apply) {
            (Some(proof), _) => (ReadFreshnessBasis::Freshness(proof), BatchReadStep::Look),
            (None, Some(at_least)) => (ReadFreshnessBasis::Sufficient, BatchReadStep::CatchUp { at_least }),
            (None, None) => (ReadFreshnessBasis::Sufficient, BatchReadStep::Look),
        };
        let rows = ValueAtLogPosition { position: Position::ZERO, value: Vec::new() };
        let at_least = must_apply.unwrap_or(LogIndex::ZERO);
        (Self { at_least, basis, rows, stage: BatchReadStage::Reading }, step)
    }

    /// Reports the catalog records that the lookup found, in request order.
    pub fn looked(&mut self, rows: ValueAtLogPosition<Vec<Option<BlockRecord>>>) -> BatchReadStep {
        let rests_on_proof = matches!(self.basis, ReadFreshnessBasis::Freshness(_));
        if self.stage == BatchReadStage::Reading && rests_on_proof && !rows.value.iter().all(Option::is_some) {
            // A block is missing from the local catalog. Confirm that with a read index taken after the request began,
            // before reporting it as absent.
            self.basis = ReadFreshnessBasis::Sufficient;
            return BatchReadStep::CatchUp { at_least: self.at_least };
        }
        self.rows = rows;
        BatchReadStep::Stand
    }

    /// Reports that the bytes of a present block are gone: the block was deleted before they were read.
    pub const fn mark_missing(&mut self) {
        self.stage = BatchReadStage::Lacking;
    }

    /// Reports that all available bytes are read.
    pub fn finish(&mut self, replica_view: ReplicaView<'_>) -> BatchReadStep {
        let lacks = self.stage == BatchReadStage::Lacking;
        self.stage = BatchReadStage::Finishing;
        let is_founded = match self.basis {
            ReadFreshnessBasis::Sufficient => true,
            // A freshness proof (a recently confirmed read index) isn't enough if a block was deleted before its bytes
            // were read: it may have been put again before the request, which only a new read index can show.
            ReadFreshnessBasis::Freshness(proof) => !lacks && replica_view.freshness.holds(proof, replica_view.now),
        };
        if !is_founded {
            // A block was deleted during the read, or the freshness proof expired because reading took long or this
            // process was paused. The bytes read are right, but their blocks may have been deleted: take a new read
            // index.
            return BatchReadStep::CatchUp { at_least: LogIndex::ZERO };
        }
        if lacks { BatchReadStep::Look } else { BatchReadStep::Stand }
    }

    /// The catalog records from the last lookup, in request order.
    #[must_use]
    pub fn rows(&self) -> &[Option<BlockRecord>] {
        &self.rows.value
    }

    /// The log position of the last lookup, which is also the position of the response.
    #[must_use]
    pub const fn position(&self) -> Position {
        self.rows.position
    }
}
