//! The interface through which a backup reads a cluster.

use std::fmt;

use async_trait::async_trait;
use blockraft_blocks::{Block, Multihash};
use blockraft_types::{ClusterId, NodeId};
use bytes::Bytes;

use crate::backup::repository::error::ErrorSource;

/// Supplies the data for a backup: catalog dumps, and the blocks that they list.
#[async_trait]
pub trait BackupSource: Send + Sync {
    /// The id of the cluster that is backed up.
    fn cluster(&self) -> ClusterId;

    /// The cluster's Unix time in seconds, used as the backup's timestamp. With `None`, the local clock is used.
    async fn time(&self) -> Option<u64> {
        None
    }

    /// Returns one page of the catalog dump. Page 0 begins a new dump, and later pages are requested in order.
    async fn page(&mut self, number: u64) -> Result<BackupSourcePage, ErrorSource>;

    /// Returns the blocks with these multihashes and lengths, in order; `None` for a block that was deleted since the
    /// dump, or is known to be lost. A temporarily unreachable block is an error.
    ///
    /// A call requests either a single block, or at most 512 blocks with a total size of at most 4 MiB.
    async fn blocks(&self, wanted: Vec<(Multihash, u32)>) -> Result<Vec<Option<Block>>, ErrorSource>;

    /// The peer and IPNS keys, and a message for each missing key. Only an encrypted repository asks for them.
    #[doc(hidden)]
    async fn swarm_keys(&self) -> (Vec<SwarmKey>, Vec<String>) {
        (Vec::new(), Vec::new())
    }
}

/// A peer or IPNS key. It can't be serialized, and `Debug` hides the secret.
pub struct SwarmKey {
    /// The name of the key.
    pub name: String,
    /// A member that had the key when the backup was made.
    pub holder: NodeId,
    secret: Vec<u8>,
}

impl SwarmKey {
    /// Creates a key. `secret` has the format of `ipfs key export`.
    #[must_use]
    pub const fn new(name: String, holder: NodeId, secret: Vec<u8>) -> Self {
        Self { name, holder, secret }
    }

    /// The secret bytes.
    #[must_use]
    pub fn expose(&self) -> &[u8] {
        &self.secret
    }
}

impl fmt::Debug for SwarmKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SwarmKey").field("name", &self.name).field("holder", &self.holder).finish_non_exhaustive()
    }
}

/// The result of [`BackupSource::page`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum BackupSourcePage {
    /// An [encoded](blockraft_catalog::dump::DumpPage::encode) page.
    Next(Bytes),
    /// The dump has no more pages.
    End,
    /// The dump has ended early, for example because its node stopped.
    Lost,
}
