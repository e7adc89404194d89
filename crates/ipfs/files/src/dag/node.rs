//! A UnixFS node: a dag-pb node with a UnixFS message as data.

use blockraft_blocks::{Cid, Codec};
use bytes::Bytes;
use thiserror::Error;

use crate::dag::dag_pb::{DecodePbError, PbLink, PbNode};
use crate::dag::unixfs::{DecodeUnixFsError, UnixFs};

/// The links and the message of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnixFsNode {
    /// The links, in encoded order.
    pub links: Vec<PbLink>,
    /// The message.
    pub message: UnixFs,
}

/// Why a block isn't a UnixFS node.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ReadNodeError {
    /// The codec isn't dag-pb.
    #[error("{cid} is not a UnixFS node: codec {}", cid.codec())]
    Codec {
        /// The block.
        cid: Cid,
    },
    /// The block isn't a dag-pb node.
    #[error("{cid} is not a dag-pb node")]
    DagPb {
        /// The block.
        cid: Cid,
        /// The cause.
        source: Box<DecodePbError>,
    },
    /// The node's data isn't a UnixFS message.
    #[error("{cid} has no UnixFS message")]
    UnixFs {
        /// The block.
        cid: Cid,
        /// The cause.
        source: DecodeUnixFsError,
    },
}

impl UnixFsNode {
    /// Reads the block of `cid`; data and names share the memory of `bytes`.
    ///
    /// # Errors
    ///
    /// [`ReadNodeError`] for the first error.
    pub fn read(cid: &Cid, bytes: &Bytes) -> Result<Self, ReadNodeError> {
        if cid.codec() != Codec::DAG_PB {
            return Err(ReadNodeError::Codec { cid: cid.clone() });
        }
        let node = PbNode::decode_shared(bytes)
            .map_err(|source| ReadNodeError::DagPb { cid: cid.clone(), source: Box::new(source) })?;
        let message = UnixFs::decode(&node.data.unwrap_or_default())
            .map_err(|source| ReadNodeError::UnixFs { cid: cid.clone(), source })?;
        Ok(Self { links: node.links, message })
    }
}
