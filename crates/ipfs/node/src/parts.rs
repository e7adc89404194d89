//! The parts of a node: one implementation of each storage and network trait.

use std::sync::Arc;

use blockraft_blocks::BlockStore;
use blockraft_catalog::Table;
use blockraft_log::LogStore;
use blockraft_transport::Transport;

/// One implementation of each storage and network trait. Each can be swapped independently.
#[derive(Debug)]
pub struct Parts {
    /// The Raft log.
    ///
    /// The node owns the store, and creates its group there if necessary.
    pub log: Box<dyn LogStore>,
    /// The network between nodes.
    ///
    /// Only the node receives from the transport, and closes it when stopping. The caller sets the addresses of peers
    /// that aren't in any membership configuration.
    pub transport: Arc<dyn Transport>,
    /// The store for the bytes of blocks.
    ///
    /// Only the node writes to the store, and closes it when stopping.
    pub blocks: Arc<dyn BlockStore>,
    /// The key-value table that stores the catalog.
    ///
    /// Only the node writes to the table.
    pub table: Arc<dyn Table>,
}
