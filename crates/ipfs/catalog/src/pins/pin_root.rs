//! The root of a pin, with the version of its CID.

use blockraft_blocks::cid::CidVersion;
use blockraft_blocks::identity_placeholder::IdentityCidPlaceholder;
use blockraft_blocks::{Cid, Codec};
use serde::{Deserialize, Serialize};

use crate::dag::node_id::DagNodeId;

/// The root of a pin: a DAG node, and the version of its CID.
///
/// Only dag-pb under sha2-256 can be written both as CIDv0 and as CIDv1. A root without a version stands for both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PinRoot {
    pub(crate) vertex: DagNodeId,
    pub(crate) version: Option<CidVersion>,
}

impl PinRoot {
    /// The root for `cid`, with its CID version; `None` for an identity CID.
    #[must_use]
    pub fn of(cid: &Cid) -> Option<Self> {
        let dag_node = DagNodeId::of(cid)?;
        Some(Self { vertex: dag_node, version: version_0(dag_node).map(|_| cid.version()) })
    }

    /// Like [`of`](Self::of). The root for an identity CID is its [`IdentityCidPlaceholder`].
    #[must_use]
    pub fn for_cid(cid: &Cid) -> Self {
        let placeholder = || {
            IdentityCidPlaceholder::of(cid)
                .map(|IdentityCidPlaceholder { block, codec, .. }| DagNodeId { multihash: *block.multihash(), codec })
        };
        Self::of(cid).or_else(|| placeholder().map(Self::any)).expect("a CID names a block or is an identity CID")
    }

    /// Whether the root is the [`IdentityCidPlaceholder`] of an identity CID.
    #[must_use]
    pub const fn is_placeholder(&self) -> bool {
        IdentityCidPlaceholder::marks(self.vertex.codec)
    }

    /// A root that matches any CID version.
    #[must_use]
    pub const fn any(dag_node: DagNodeId) -> Self {
        Self { vertex: dag_node, version: None }
    }

    /// The block and its codec.
    #[must_use]
    pub const fn dag_node(&self) -> DagNodeId {
        self.vertex
    }

    /// The root's CID, in the version with which it was pinned. Without a recorded version, returns a CIDv0 where
    /// possible. For the placeholder of an identity CID, returns the CID of the stored block.
    #[must_use]
    pub fn cid(&self) -> Cid {
        let short = version_0(self.vertex).filter(|_| self.version != Some(CidVersion::V1));
        short.unwrap_or_else(|| Cid::v1(IdentityCidPlaceholder::unmarked(self.vertex.codec), self.vertex.multihash))
    }

    /// Whether the two roots can stand for the same CID.
    #[must_use]
    pub fn matches(&self, other: &Self) -> bool {
        self.vertex == other.vertex && self.version.zip(other.version).is_none_or(|(own, other)| own == other)
    }

    /// Iterates over the CID-version variants of this root that match it, starting with the one without a version.
    pub(crate) fn cid_versions(self) -> impl Iterator<Item = Self> {
        let versions = [None, Some(CidVersion::V0), Some(CidVersion::V1)];
        versions.into_iter().map(move |version| Self { version, ..self }).filter(move |root| root.matches(&self))
    }
}

fn version_0(dag_node: DagNodeId) -> Option<Cid> {
    Cid::v0(dag_node.multihash).ok().filter(|_| dag_node.codec == Codec::DAG_PB)
}
