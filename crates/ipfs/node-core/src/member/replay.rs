//! Replay of the log to the data plane at start-up.
//!
//! Before the node takes part in Raft, the data plane learns of every block that the log references. No block is
//! reclaimed before the replay ends. A block referenced by the log but missing in the store is repaired.

use std::sync::Arc;

use blockraft_blocks::store::ReadError as StoreReadError;
use blockraft_blocks::{BlockStore, Lookup, Multihash, VouchedBlock};
use blockraft_catalog::{CatalogReader, Table};
use blockraft_log::{LogReader, LogState, ReadError};
use blockraft_types::{Entry, GroupId, LogIndex};

use crate::member::decoded::DecodedEntryBody;
use crate::member::inline_pending::PendingInlineBlocks;
use crate::member::payload::MemberPayload;
use crate::payloads::payload::BlockDescriptor;
use crate::payloads::{ExchangeInput, PayloadExchange};

/// What a startup replay works on: the log to read, and the components that are told of its blocks.
#[derive(Debug)]
pub(crate) struct ReplayContext<'a, P> {
    pub(crate) exchange: &'a mut PayloadExchange<P>,
    pub(crate) inline: &'a PendingInlineBlocks,
    pub(crate) log: InlinedBlockSource<'a>,
}

/// A log, and the block store for its inlined blocks.
#[derive(Debug)]
pub(crate) struct InlinedBlockSource<'a> {
    pub(crate) reader: Arc<dyn LogReader>,
    pub(crate) group: GroupId,
    pub(crate) blocks: &'a dyn BlockStore,
}

/// A block that a log entry references.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReferencedBlock {
    /// The multihash and length of the block.
    pub named: BlockDescriptor,
    /// The index of the log entry that references the block.
    pub index: LogIndex,
}

/// What was learned from replaying the log's entries.
#[derive(Debug)]
pub(crate) struct ReplayResults {
    /// The blocks that log entries reference but don't inline.
    pub(crate) beside: Vec<ReferencedBlock>,
    /// For each batch of entries that was read, the index of its last entry and the total size of its bodies in bytes.
    pub(crate) sizes: Vec<(LogIndex, u64)>,
}

impl<P: MemberPayload> ReplayContext<'_, P> {
    /// Reports every entry of the log to the data plane, and the inlined blocks of applied entries that the store
    /// lacks.
    ///
    /// Reads the log in pieces of limited size. The only data kept in memory are multihashes, and the blocks that were
    /// not yet stored when the previous process ended.
    ///
    /// # Errors
    /// The log can't be read completely.
    pub(crate) async fn run(
        self,
        state: &LogState,
        (applied, rescued): (LogIndex, Vec<(LogIndex, VouchedBlock)>),
    ) -> Result<ReplayResults, ReadError> {
        let Self { exchange, inline, log } = self;
        let mut found = ReplayResults { beside: Vec::new(), sizes: Vec::new() };
        let hold = |exchange: &mut PayloadExchange<P>, unstored: Vec<(LogIndex, VouchedBlock)>| {
            for (index, block) in unstored {
                inline.add(index, &block);
                // The conversion can't fail, because replayed blocks were verified when they were decoded.
                if let Ok(payload) = P::try_from(block) {
                    exchange.step(ExchangeInput::InlineApplied { index, payload });
                }
            }
        };
        hold(exchange, rescued);
        let mut next = state.anchor.position.index.next();
        while let Some(entries) = log.piece(next, state)? {
            let bodies: Vec<DecodedEntryBody> = entries.iter().map(DecodedEntryBody::of).collect();
            for (entry, body) in entries.iter().zip(&bodies) {
                exchange.step(ExchangeInput::Replayed { position: entry.head.position, names: body.named().collect() });
                let index = entry.head.position.index;
                found.beside.extend(body.beside().map(|named| ReferencedBlock { named, index }));
            }
            hold(exchange, log.without_copy(inlined(&entries, &bodies, applied)).await);
            let Some(end) = entries.last().map(|entry| entry.head.position.index) else { break };
            found.sizes.push((end, entries.iter().map(|entry| entry.body.len() as u64).sum()));
            next = end.next();
        }
        exchange.step(ExchangeInput::ReplayFinished { applied });
        Ok(found)
    }
}

impl InlinedBlockSource<'_> {
    /// The inlined blocks of applied entries in `state` that the store lacks.
    ///
    /// # Errors
    /// The log can't be read completely.
    pub(crate) async fn inlined(
        &self,
        state: &LogState,
        applied: LogIndex,
    ) -> Result<Vec<(LogIndex, VouchedBlock)>, ReadError> {
        let mut found = Vec::new();
        let mut next = state.anchor.position.index.next();
        while let Some(entries) = self.piece(next, state)? {
            let bodies: Vec<DecodedEntryBody> = entries.iter().map(DecodedEntryBody::of).collect();
            found.extend(self.without_copy(inlined(&entries, &bodies, applied)).await);
            let Some(end) = entries.last().map(|entry| entry.head.position.index) else { break };
            next = end.next();
        }
        Ok(found)
    }

    /// Reads the next batch of entries, starting at index `next`; `None` after the last entry.
    fn piece(&self, next: LogIndex, state: &LogState) -> Result<Option<Vec<Entry>>, ReadError> {
        let last = state.last.position.index;
        if last < next {
            return Ok(None);
        }
        self.reader.entries(self.group, next, last, PIECE_BYTES_MAX).map(Some)
    }

    /// Returns those of the `inlined` blocks that have no intact copy in the store. Each copy is read to verify it,
    /// because it may predate the entry and have been damaged since.
    async fn without_copy(&self, inlined: Vec<(LogIndex, VouchedBlock)>) -> Vec<(LogIndex, VouchedBlock)> {
        let mut without = Vec::new();
        for piece in inlined.chunks(STAT_NAMES_MAX) {
            let names: Vec<Multihash> = piece.iter().map(|(_, block)| *block.multihash()).collect();
            let found = self.blocks.get_many(&names).await.unwrap_or_else(|_| vec![Lookup::Absent; names.len()]);
            let missing = piece.iter().zip(found).filter(|(_, found)| !matches!(found, Lookup::Present(_)));
            without.extend(missing.map(|(inlined, _)| inlined.clone()));
        }
        without
    }
}

/// The inlined blocks of applied entries.
fn inlined(entries: &[Entry], bodies: &[DecodedEntryBody], applied: LogIndex) -> Vec<(LogIndex, VouchedBlock)> {
    let indexes = entries.iter().map(|entry| entry.head.position.index);
    let applied = indexes.zip(bodies).filter(|(index, _)| *index <= applied);
    applied.flat_map(|(index, body)| body.inlined().iter().map(move |block| (index, block.clone()))).collect()
}

/// The blocks in `referenced` that the store lacks.
///
/// A missing block is damage, since an entry enters the log only after its blocks are stored. Blocks of entries up to
/// `applied` are skipped if they are no longer visible: a later entry deleted them. Blocks of those entries that are
/// packed in a bucket are skipped too.
///
/// # Errors
/// Querying the block store failed.
pub async fn lost(
    blocks: &dyn BlockStore,
    rows: &CatalogReader<Arc<dyn Table>>,
    applied: LogIndex,
    referenced: Vec<ReferencedBlock>,
) -> Result<Vec<ReferencedBlock>, StoreReadError> {
    let is_deleted = |name: &Multihash| rows.visible(name).is_ok_and(|row| row.value.is_none());
    let is_packed = |name: &Multihash| rows.located(name).is_ok_and(|located| located.is_some());
    let is_unneeded = |referenced: &ReferencedBlock| {
        referenced.index <= applied && (is_deleted(&referenced.named.name) || is_packed(&referenced.named.name))
    };
    let mut lost = Vec::new();
    for piece in referenced.chunks(STAT_NAMES_MAX) {
        let names: Vec<Multihash> = piece.iter().map(|referenced| referenced.named.name).collect();
        let found = blocks.stat_many(&names).await?;
        let missing = piece.iter().zip(found).filter(|(_, found)| found.is_none()).map(|(referenced, _)| *referenced);
        lost.extend(missing.filter(|referenced| !is_unneeded(referenced)));
    }
    Ok(lost)
}

const PIECE_BYTES_MAX: u64 = 4 << 20;
const STAT_NAMES_MAX: usize = 1_000;

#[cfg(test)]
mod tests;
