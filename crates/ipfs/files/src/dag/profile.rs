//! Profiles: the import settings that, together with the content, determine a CID.

use blockraft_blocks::cid::CidVersion;
use blockraft_blocks::{Block, Cid};

/// The import settings that determine the CIDs of files and directories. Equal content has equal CIDs only with equal
/// settings.
///
/// The hash function is sha2-256, and a sharded directory has 256 buckets per block. A
/// [`UnixFsOptions`](crate::dag::unixfs_options::UnixFsOptions) has further settings.
///
/// ```
/// use blockraft_files::dag::profile::UnixFsProfile;
///
/// let profile = UnixFsProfile { chunk_bytes: 1024, ..UnixFsProfile::default() };
/// assert_eq!(profile.links_per_node, 174);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct UnixFsProfile {
    /// Version of the CIDs of dag-pb blocks. Raw blocks always have a CIDv1.
    pub cid_version: CidVersion,
    /// The number of file bytes per leaf with the fixed-size chunker; 0 is treated as 1.
    pub chunk_bytes: usize,
    /// The maximum number of links per node of a file; values below 2 are treated as 2.
    pub links_per_node: usize,
    /// Form of the leaves.
    pub leaves: LeafFormat,
    /// How a directory's size is measured when deciding whether to shard it.
    pub directory_measure: DirectorySizeMethod,
    /// The maximum size in bytes of an unsharded directory, as measured by `directory_measure`.
    pub directory_bytes_max: usize,
}

/// The form of a file's leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LeafFormat {
    /// Blocks with the file's bytes alone.
    Raw,
    /// dag-pb nodes around the file's bytes.
    DagPb,
}

/// How a directory's size is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DirectorySizeMethod {
    /// The total length of all entry names and CIDs.
    NamesAndCids,
    /// The length of the encoded directory block.
    Block,
}

/// A finished block with a CID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockWithCid {
    /// The CID, with the codec.
    pub cid: Cid,
    /// The block.
    pub block: Block,
}

impl BlockWithCid {
    /// Appends the block to `blocks`, unless it is inlined in its CID. Returns the CID.
    pub(crate) fn put_into(self, blocks: &mut Vec<Self>) -> Cid {
        let cid = self.cid.clone();
        if cid.multihash().is_some() {
            blocks.push(self);
        }
        cid
    }
}

impl UnixFsProfile {
    /// `ipfs add --cid-version=1`: chunks of 256 KiB, 174 links, raw leaves.
    pub const KUBO_CID_V1: Self = Self {
        cid_version: CidVersion::V1,
        chunk_bytes: 256 << 10,
        links_per_node: 174,
        leaves: LeafFormat::Raw,
        directory_measure: DirectorySizeMethod::NamesAndCids,
        directory_bytes_max: 256 << 10,
    };

    /// `unixfs-v1-2025` of IPIP-499: chunks of 1 MiB, 1,024 links, raw leaves.
    pub const UNIXFS_V1_2025: Self = Self {
        chunk_bytes: 1 << 20,
        links_per_node: 1024,
        directory_measure: DirectorySizeMethod::Block,
        ..Self::KUBO_CID_V1
    };

    /// `unixfs-v0-2015` of IPIP-499, the default of `ipfs add` for CIDs with `Qm…`.
    pub const UNIXFS_V0_2015: Self =
        Self { cid_version: CidVersion::V0, leaves: LeafFormat::DagPb, ..Self::KUBO_CID_V1 };
}

impl Default for UnixFsProfile {
    /// [`KUBO_CID_V1`](Self::KUBO_CID_V1).
    fn default() -> Self {
        Self::KUBO_CID_V1
    }
}
