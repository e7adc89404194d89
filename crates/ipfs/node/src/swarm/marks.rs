//! The blocks under the pins that are shared.

use blockraft_blocks::Multihash;

use crate::node::Node;
use crate::read::read_error::ReadError;

impl Node {
    /// Whether a pin whose name begins with [`SHARED_PREFIX`](crate::swarm::SHARED_PREFIX) covers the block, in this
    /// node's replica.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn is_marked_shared(&self, multihash: Multihash) -> Result<bool, ReadError> {
        let searches = &self.shared.swarm.searches;
        searches.find(&self.shared.reader, &searches.marked, multihash).await
    }

    /// Whether [`Sharing::Pinned`](crate::swarm::Sharing::Pinned) includes the block, in this node's replica.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn is_pinned_shared(&self, multihash: Multihash) -> Result<bool, ReadError> {
        let searches = &self.shared.swarm.searches;
        searches.find(&self.shared.reader, &searches.pinned, multihash).await
    }
}
