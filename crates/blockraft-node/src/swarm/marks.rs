//! The blocks under pins that are marked for sharing.

use blockraft_blocks::Multihash;
use blockraft_member::consistency::Consistency;

use crate::node::Node;
use crate::read::read_error::ReadError;
use crate::swarm::config::SHARED_PREFIX;

impl Node {
    /// Whether a pin whose name begins with [`SHARED_PREFIX`] covers the block, in this node's replica.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn is_marked_shared(&self, multihash: Multihash) -> Result<bool, ReadError> {
        let (mut after, mut limit) = (None, FIRST_PAGE);
        loop {
            let page = self.shared.reader.look_up(Consistency::Local, move |rows| rows.cover(&multihash, after, limit));
            let cover = page.await?.value;
            if cover.gradual.iter().any(|pin| pin.name.as_str().starts_with(SHARED_PREFIX)) {
                return Ok(true);
            }
            (after, limit) = (cover.next, PAGE);
            if after.is_none() {
                return Ok(false);
            }
        }
    }
}

/// Most blocks have few pins.
const FIRST_PAGE: usize = 8;

const PAGE: usize = 1_000;
