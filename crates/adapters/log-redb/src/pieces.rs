//! Cuts the body of a large entry into pieces that fill redb's pages. The crate's documentation describes the format.
//!
//! redb gives a row that exceeds 4 KiB a page of its own, whose size is a power of two. Only the writer depends on the
//! sizes in this file: readers accept pieces of any size, so changing these sizes doesn't change the format.

use redb::TableDefinition;

/// The key of one piece of a large entry's body: the group, the log index, and the piece's offset in the body.
pub(crate) type PieceKey = (u32, u64, u32);

/// The table for the pieces of large entry bodies, created when the first piece is written. It is separate from the
/// main table, so that the short rows of adjacent entries there can share pages.
pub(crate) const PIECES: TableDefinition<'_, PieceKey, &[u8]> = TableDefinition::new("pieces");

/// A function that decides how to split an entry's body into pieces. It takes the length of the entry's encoded
/// metadata (with its digest), of its body, and of all bodies in the transaction, and returns the lengths of the
/// pieces. The rest of the body stays in the entry's main row.
pub(crate) type PieceLayout = fn(usize, usize, usize) -> Vec<usize>;

/// The production [`PieceLayout`]: splits a body into pieces that fill whole redb pages, but only if that saves space.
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
    // Estimate the space for the entry's main row. A row larger than half a page can't share its page with another row
    // of that size, so count the whole page.
    let row = if leaf_bytes(rest) > PAGE_BYTES / 2 { leaf_bytes(rest).next_power_of_two() } else { leaf_bytes(rest) };
    if whole.next_power_of_two() <= pages_bytes + row {
        pieces.clear();
    }
    pieces
}

const PAGE_BYTES: usize = 4096;

/// The minimum total size of the entry bodies in a transaction for any of them to be split into pieces. Updating the
/// `pieces` table rewrites a path of its B-tree, which would slow down smaller transactions.
const TRANSACTION_BYTES_MIN: usize = 16_000;

/// The maximum page size for one piece of an entry's body. With this limit nearly all pages have the same size, so new
/// entries of any length can reuse the space of compacted ones.
const PIECE_PAGE_BYTES_MAX: usize = 64 << 10;

/// The overhead of a redb leaf page with a single row: a 4-byte header, a 4-byte value length, and the key.
const ROW_OVERHEAD_BYTES: usize = 8 + 12;
const PIECE_OVERHEAD_BYTES: usize = 8 + 16;

/// An entry isn't split into pieces if the unused part of its page would be at most an eighth of the row's size.
const WASTE_DIVISOR: usize = 8;
