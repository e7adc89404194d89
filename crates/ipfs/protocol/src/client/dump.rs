//! The requests of a backup: the catalog at one moment, and the blocks of that moment.

use blockraft_blocks::Multihash;
use blockraft_types::frames::bounded;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A request about a dump. The client chooses the dump's id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DumpOperation {
    /// The next page of the catalog.
    Page {
        /// The dump.
        dump: u64,
        /// The number of pages so far. Page 0 opens the dump.
        number: u64,
    },
    /// The node's copies of blocks, also of those deleted since the dump was opened.
    Blocks {
        /// The dump.
        dump: u64,
        /// Names and lengths, within [`DUMP_BLOCKS_MAX`] and [`DUMP_BYTES_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, DUMP_BLOCKS_MAX>")]
        blocks: Vec<(Multihash, u32)>,
    },
    /// Ends the dump.
    Close {
        /// The dump.
        dump: u64,
    },
}

/// The response to a [`DumpOperation`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DumpResult {
    /// An encoded page; empty after the last page.
    Page(Bytes),
    /// Unverified bytes in the order requested; `None` where the node has no good copy.
    Blocks(Vec<Option<Bytes>>),
    /// The dump isn't open at this node.
    Closed,
}

/// The header of a [`DumpResult`].
#[derive(Serialize, Deserialize)]
pub(super) enum WireDumpResult {
    Page,
    Blocks(#[serde(deserialize_with = "bounded::vec::<_, _, DUMP_BLOCKS_MAX>")] Vec<Option<u64>>),
    Closed,
}

/// The maximum number of blocks in one request.
pub const DUMP_BLOCKS_MAX: usize = 512;

/// The maximum number of bytes of blocks in a request for several blocks.
pub const DUMP_BYTES_MAX: u64 = 8 << 20;
