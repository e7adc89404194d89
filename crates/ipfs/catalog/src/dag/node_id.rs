//! The id of a DAG node: a block, and the codec under which its bytes are read.

use blockraft_blocks::{Cid, Codec, Multihash};
use serde::{Deserialize, Serialize};

/// Identifies a DAG node by the parts of a CIDv1: a multihash and a codec.
///
/// The same block may have other links under another codec.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DagNodeId {
    /// The block.
    pub multihash: Multihash,
    /// The codec used to read the bytes.
    pub codec: Codec,
}

impl DagNodeId {
    /// The DAG node that a CID refers to; `None` for an identity CID, since such blocks are never stored.
    ///
    /// # Examples
    /// ```
    /// use blockraft_blocks::{Cid, Codec, HashCode, Multihash};
    /// use blockraft_catalog::DagNodeId;
    ///
    /// let multihash = Multihash::of(HashCode::Sha2_256, b"a block");
    /// let node = DagNodeId { multihash, codec: Codec::DAG_PB };
    /// assert_eq!(DagNodeId::of(&Cid::v0(multihash)?), Some(node), "both CID versions are one node");
    /// assert_eq!(DagNodeId::of(&Cid::v1(Codec::DAG_PB, multihash)), Some(node));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn of(cid: &Cid) -> Option<Self> {
        cid.multihash().map(|&multihash| Self { multihash, codec: cid.codec() })
    }

    /// Whether the codec is raw: such a DAG node never has links.
    #[must_use]
    pub fn is_raw(&self) -> bool {
        self.codec == Codec::RAW
    }
}
