//! Identifies the block to read or delete: a stored block, or a block whose bytes are inlined in its CID.

use blockraft_blocks::{Cid, CidTarget, Multihash};

/// A block to look for. Made from a [`Cid`] or a [`Multihash`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BlockKey(pub CidTarget);

impl From<Cid> for BlockKey {
    fn from(cid: Cid) -> Self {
        Self(cid.target().clone())
    }
}

impl From<&Cid> for BlockKey {
    fn from(cid: &Cid) -> Self {
        Self(cid.target().clone())
    }
}

impl From<Multihash> for BlockKey {
    fn from(multihash: Multihash) -> Self {
        Self(CidTarget::Stored(multihash))
    }
}

impl From<&Multihash> for BlockKey {
    fn from(multihash: &Multihash) -> Self {
        (*multihash).into()
    }
}
