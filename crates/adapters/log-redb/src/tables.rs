//! Reads and writes log entries within a redb transaction. A large entry is stored as a main row plus separate pieces
//! of its body.

use std::io;
use std::ops::RangeInclusive;

use blockraft_types::{Entry, GroupId, LogIndex};
use redb::{
    ReadOnlyTable, ReadTransaction, ReadableTable, ReadableTableMetadata, Table, TableDefinition, TableError,
    WriteTransaction,
};

use crate::directory::LockedDirectory;
use crate::pieces::{PIECES, PieceKey};
use crate::record::{decode_head, seal, verify_body};

/// The main table, with one row per entry, keyed by group and log index. A group's metadata record is stored at the
/// index [`RECORD`].
pub(crate) const ROWS: TableDefinition<'_, (u32, u64), &[u8]> = TableDefinition::new("log");

/// The log index under which a group's metadata record is stored. No entry uses this index.
pub(crate) const RECORD: u64 = 0;

/// Writes entries within a write transaction. The `pieces` table is opened lazily, so a transaction that only appends
/// small entries never opens it.
pub(crate) struct TableWriter<'a> {
    pub(crate) rows: Table<'a, (u32, u64), &'static [u8]>,
    pieces: Option<Table<'a, PieceKey, &'static [u8]>>,
    transaction: &'a WriteTransaction,
    directory: &'a LockedDirectory,
}

impl<'a> TableWriter<'a> {
    pub(crate) fn new(transaction: &'a WriteTransaction, directory: &'a LockedDirectory) -> Result<Self, redb::Error> {
        Ok(Self { rows: transaction.open_table(ROWS)?, pieces: None, transaction, directory })
    }

    /// Stores an entry, splitting its body into pieces as `layout` decides. Returns the total number of bytes stored.
    pub(crate) fn insert(
        &mut self,
        group: GroupId,
        entry: &Entry,
        layout: impl Fn(usize, usize) -> Vec<usize>,
    ) -> Result<u64, redb::Error> {
        let index = entry.head.position.index.0;
        let mut row = seal(&entry.head, &[]);
        let bytes = row.len() + entry.body.len();
        let mut rest = &entry.body[..];
        for length in layout(row.len(), rest.len()) {
            let offset = (entry.body.len() - rest.len()) as u32;
            let Some((piece, after)) = rest.split_at_checked(length) else { break };
            self.pieces()?.insert((group.0, index, offset), piece)?;
            rest = after;
        }
        row.extend_from_slice(rest);
        self.rows.insert((group.0, index), row.as_slice())?;
        Ok(bytes as u64)
    }

    /// Removes a group's entries in the range `indexes`, including any separately stored pieces of their bodies.
    pub(crate) fn remove(&mut self, group: GroupId, indexes: RangeInclusive<u64>) -> Result<(), redb::Error> {
        let (first, last) = indexes.into_inner();
        self.rows.retain_in((group.0, first)..=(group.0, last), |_, _| false)?;
        if self.directory.allows_pieces() {
            self.pieces()?.retain_in((group.0, first, 0)..=(group.0, last, u32::MAX), |_, _| false)?;
        }
        Ok(())
    }

    fn pieces(&mut self) -> Result<&mut Table<'a, PieceKey, &'static [u8]>, redb::Error> {
        Ok(match &mut self.pieces {
            Some(pieces) => pieces,
            unopened @ None => {
                self.directory.allow_pieces()?;
                unopened.insert(self.transaction.open_table(PIECES)?)
            }
        })
    }
}

/// Reassembles entries from their main rows and the separately stored pieces of their bodies. The `pieces` table is
/// opened only once an entry needs it.
pub(crate) struct EntryReassembler<'a> {
    transaction: &'a ReadTransaction,
    pieces: Option<ReadOnlyTable<PieceKey, &'static [u8]>>,
    pieces_read: u64,
}

impl<'a> EntryReassembler<'a> {
    pub(crate) const fn new(transaction: &'a ReadTransaction) -> Self {
        Self { transaction, pieces: None, pieces_read: 0 }
    }

    /// Reassembles the entry at `index` from its main `row` and its pieces. Returns `None` if the entry is damaged. The
    /// caller must check the digest chain.
    pub(crate) fn entry(&mut self, group: GroupId, index: LogIndex, row: &[u8]) -> Result<Option<Entry>, redb::Error> {
        let Some((head, end)) = decode_head(index, row) else { return Ok(None) };
        let Some(pieces_bytes) = (head.body_bytes as usize).checked_sub(end.len()) else { return Ok(None) };
        let mut body = Vec::new();
        body.try_reserve_exact(head.body_bytes as usize).map_err(io::Error::from)?;
        while body.len() < pieces_bytes {
            let Some(pieces) = self.pieces()? else { return Ok(None) };
            match pieces.get((group.0, index.0, body.len() as u32))? {
                Some(piece) if !piece.value().is_empty() => body.extend_from_slice(piece.value()),
                _ => return Ok(None),
            }
            self.pieces_read += 1;
        }
        body.extend_from_slice(end);
        Ok(verify_body(head, body))
    }

    /// Whether all stored body pieces have been read, which shows that none is orphaned. Call this after reading each
    /// entry exactly once.
    pub(crate) fn has_read_all_pieces(&mut self) -> Result<bool, redb::Error> {
        let stored = self.pieces()?.map(ReadableTableMetadata::len).transpose()?;
        Ok(stored.unwrap_or(0) == self.pieces_read)
    }

    fn pieces(&mut self) -> Result<Option<&ReadOnlyTable<PieceKey, &'static [u8]>>, redb::Error> {
        if self.pieces.is_none() {
            self.pieces = match self.transaction.open_table(PIECES) {
                Err(TableError::TableDoesNotExist(_)) => None,
                table => Some(table?),
            };
        }
        Ok(self.pieces.as_ref())
    }
}
