//! A block as a vertex of a graph: its bytes, read under one codec.

use blockraft_blocks::{Cid, Codec, Multihash};
use serde::{Deserialize, Serialize};

/// The content of a CID of version 1: a block and a codec.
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
    /// The vertex that a CID refers to; `None` for a CID that contains the bytes itself, since such blocks are never
    /// stored.
    ///
    /// # Examples
    /// ```
    /// use blockraft_blocks::{Cid, Codec, HashCode, Multihash};
    /// use blockraft_catalog::DagNodeId;
    ///
    /// let multihash = Multihash::of(HashCode::Sha2_256, b"a block");
    /// let vertex = DagNodeId { multihash, codec: Codec::DAG_PB };
    /// assert_eq!(DagNodeId::of(&Cid::v0(multihash)?), Some(vertex), "both spellings are one vertex");
    /// assert_eq!(DagNodeId::of(&Cid::v1(Codec::DAG_PB, multihash)), Some(vertex));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn of(cid: &Cid) -> Option<Self> {
        cid.multihash().map(|&multihash| Self { multihash, codec: cid.codec() })
    }

    /// Whether the codec is raw: such a vertex never has links.
    #[must_use]
    pub fn is_raw(&self) -> bool {
        self.codec == Codec::RAW
    }
}
