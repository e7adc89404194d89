//! Requests that a backup uses to read a dump: a point-in-time view of the catalog and its blocks.

use blockraft_blocks::Multihash;
use blockraft_types::frames::bounded;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A request about a dump, the point-in-time view of the catalog that a backup reads. The client chooses the dump's id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DumpOperation {
    /// Read the next page of the catalog.
    Page {
        /// The dump's id, chosen by the client.
        dump: u64,
        /// The zero-based page number. Requesting page 0 opens the dump.
        number: u64,
    },
    /// Read the node's copies of blocks, including blocks deleted since the dump was opened.
    Blocks {
        /// The dump's id, chosen by the client.
        dump: u64,
        /// The multihash and length of each requested block, within the limits [`DUMP_BLOCKS_MAX`] and
        /// [`DUMP_BYTES_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, DUMP_BLOCKS_MAX>")]
        blocks: Vec<(Multihash, u32)>,
    },
    /// Ends the dump.
    Close {
        /// The dump's id, chosen by the client.
        dump: u64,
    },
}

/// The response to a [`DumpOperation`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DumpResult {
    /// An encoded page of the catalog; empty after the last page.
    Page(Bytes),
    /// Unverified bytes in the order requested; `None` where the node has no good copy.
    Blocks(Vec<Option<Bytes>>),
    /// The dump isn't open at this node.
    Closed,
}

/// A [`DumpResult`] as encoded in the frame header.
#[derive(Serialize, Deserialize)]
pub(super) enum WireDumpResult {
    Page,
    Blocks(#[serde(deserialize_with = "bounded::vec::<_, _, DUMP_BLOCKS_MAX>")] Vec<Option<u64>>),
    Closed,
}

/// The maximum number of blocks in one request.
pub const DUMP_BLOCKS_MAX: usize = 512;

/// The maximum total size of the requested blocks, in bytes, if a request asks for more than one block.
pub const DUMP_BYTES_MAX: u64 = 8 << 20;
