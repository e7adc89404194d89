//! The commands that the catalog accepts through the log.

use blockraft_blocks::Multihash;
use blockraft_types::{ImportId, LogIndex};
use bytes::Bytes;

use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::pins::pin::PinMode;

/// A basic command: one that changes blocks, links, sessions, imports or immediate pins in the catalog.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// Add a block to the catalog, which makes it visible to readers.
    Put {
        /// The block's multihash.
        multihash: Multihash,
        /// The length of the block in bytes.
        length: u32,
        /// The block's bytes, when small enough to be inlined in the log; `None` when the bytes are durable in the
        /// block store.
        inline: Option<Bytes>,
    },
    /// Remove a block from the catalog, unless a pin protects it.
    Delete {
        /// The block's multihash.
        multihash: Multihash,
    },
    /// Change no state.
    Noop,
    /// Begin a session. The session id is derived from the position of this command: see
    /// [`SessionId`](blockraft_types::SessionId).
    OpenSession,
    /// Begin an import, which [protects](crate::imports) blocks from garbage collection. The import id is derived from
    /// the position of this command: see [`ImportId`]. Open the import before looking up which blocks are already
    /// present.
    OpenImport,
    /// Send a keep-alive for an import, so that it doesn't expire.
    KeepImport {
        /// The import id.
        import: ImportId,
    },
    /// End an import.
    EndImport {
        /// The import id.
        import: ImportId,
    },
    /// End an import whose client has stopped keeping it alive, as measured by the proposing node's clock.
    ExpireImport {
        /// The import id.
        import: ImportId,
        /// The log index of the import's last keep-alive that the proposing node has seen. If there was a later
        /// keep-alive, the import stays open.
        last_kept: LogIndex,
    },
    /// Record the links of a visible block.
    Link {
        /// The block, and the codec used to read its bytes.
        parent: DagNodeId,
        /// The links found in the block.
        links: DagLinks,
    },
    /// Pin a block, or the entire DAG below it, in a single command. Fails unless all blocks and links are present.
    Pin {
        /// The root of the pin.
        root: DagNodeId,
        /// Whether the pin is direct or recursive.
        mode: PinMode,
    },
    /// Remove a pin.
    Unpin {
        /// The root of the pin.
        root: DagNodeId,
        /// Whether the pin is direct or recursive.
        mode: PinMode,
    },
    /// Garbage-collect a block, unless a pin protects it or any import is open.
    Collect {
        /// The block's multihash.
        multihash: Multihash,
    },
}
