//! The version and the hash function of new CIDs.

use blockraft_blocks::cid::CidVersion;
use blockraft_blocks::{Block, Cid, Codec, HashCode, Multihash};
use bytes::Bytes;

use crate::dag::profile::{BlockWithCid, UnixFsProfile};
use crate::dag::unixfs_options::UnixFsOptions;

/// The CID version and hash function for new blocks. New entries inherit the format of their directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CidFormat {
    /// CIDv0 with SHA2-256. Raw blocks still get a CIDv1.
    V0,
    /// CIDv1 with a hash function.
    V1(HashCode),
}

impl CidFormat {
    /// Returns the format of `cid`. An identity CID maps to SHA2-256, because the block may be too large to inline once
    /// it is changed.
    pub(super) fn of(cid: &Cid) -> Self {
        match cid.version() {
            CidVersion::V0 => Self::V0,
            CidVersion::V1 => Self::V1(cid.multihash().map_or(HashCode::Sha2_256, Multihash::hash_code)),
        }
    }

    pub(super) fn name(self, codec: Codec, bytes: impl Into<Bytes>) -> BlockWithCid {
        let block = Block::hash(self.unixfs_options().hash, bytes);
        let short = (self == Self::V0 && codec == Codec::DAG_PB).then(|| Cid::v0(*block.multihash()).ok());
        BlockWithCid { cid: short.flatten().unwrap_or_else(|| block.cid(codec)), block }
    }

    /// Kubo's defaults with this CID format.
    pub(super) fn unixfs_options(self) -> UnixFsOptions {
        match self {
            Self::V0 => UnixFsProfile::UNIXFS_V0_2015.into(),
            Self::V1(hash) => {
                let mut unixfs_options = UnixFsOptions::from(UnixFsProfile::KUBO_CID_V1);
                unixfs_options.hash = hash;
                unixfs_options
            }
        }
    }
}
