//! Cuts the body of a large entry into pieces that fill redb's pages. The crate's documentation describes the format.
//!
//! redb gives a row that exceeds 4 KiB a page of its own, whose size is a power of two. Only the writer depends on the
//! sizes in this file: readers accept any cut, so a change of these sizes is no change of the format.

use redb::TableDefinition;

/// The group, the log index, and the offset of the piece in the body.
pub(crate) type PieceKey = (u32, u64, u32);

/// Created with the first piece. It is a separate table, so that the short rows of adjacent entries share pages.
pub(crate) const PIECES: TableDefinition<'_, PieceKey, &[u8]> = TableDefinition::new("pieces");

/// Given the lengths of a sealed head, of its body and of all bodies in the transaction, returns the lengths of the pieces.
/// The row holds the rest.
pub(crate) type PieceLayout = fn(usize, usize, usize) -> Vec<usize>;

/// The [`PieceLayout`] of every log outside tests.
pub(crate) fn fill_pages(head_bytes: usize, body_bytes: usize, transaction_bytes: usize) -> Vec<usize> {
    let leaf_bytes = |rest: usize| ROW_OVERHEAD_BYTES + head_bytes + rest;
    let mut pieces = Vec::new();
    let mut rest = body_bytes;
    let mut pages_bytes = 0;
    let whole = leaf_bytes(body_bytes);
    if transaction_bytes < TRANSACTION_BYTES_MIN || whole.next_power_of_two() - whole <= whole / WASTE_DIVISOR {
        return pieces;
    }
    while leaf_bytes(rest) > PAGE_BYTES && rest > 0 {
        let page = (1_usize << (rest + PIECE_OVERHEAD_BYTES).ilog2()).clamp(PAGE_BYTES, PIECE_PAGE_BYTES_MAX);
        let piece = rest.min(page - PIECE_OVERHEAD_BYTES);
        pieces.push(piece);
        rest -= piece;
        pages_bytes += page;
    }
    // A row of more than half a page shares its page with no row of the same size.
    let row = if leaf_bytes(rest) > PAGE_BYTES / 2 { leaf_bytes(rest).next_power_of_two() } else { leaf_bytes(rest) };
    if whole.next_power_of_two() <= pages_bytes + row {
        pieces.clear();
    }
    pieces
}

const PAGE_BYTES: usize = 4096;

/// Smaller transactions write no pieces: updating the `pieces` table rewrites a path of its B-tree, which would slow
/// them down.
const TRANSACTION_BYTES_MIN: usize = 16_000;

/// With one size for nearly all pages, new entries of any length fit into the space of compacted ones.
const PIECE_PAGE_BYTES_MAX: usize = 64 << 10;

/// A leaf with one row has a header of 4 bytes, the length of the value in 4 bytes, and the key.
const ROW_OVERHEAD_BYTES: usize = 8 + 12;
const PIECE_OVERHEAD_BYTES: usize = 8 + 16;

/// An entry stays in one row if the unused part of its page is at most an eighth of the row.
const WASTE_DIVISOR: usize = 8;
