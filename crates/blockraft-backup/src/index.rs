//! The index of a pack: `version u8 | postcard | SHA-256 of both`.

use blockraft_blocks::{HashCode, Multihash};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::error::BackupError;
use crate::layout::PackId;

/// The sound blocks of a pack.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Index {
    /// The length of the pack.
    pub(crate) pack_bytes: u64,
    /// Name, offset and length of each block's bytes.
    pub(crate) blocks: Vec<(Multihash, u32, u32)>,
}

impl Index {
    pub(crate) fn encode(&self) -> Bytes {
        let mut bytes = postcard::to_extend(self, vec![VERSION]).expect("postcard takes numbers and names");
        let digest = Multihash::of(HashCode::Sha2_256, &bytes);
        bytes.extend_from_slice(digest.digest());
        bytes.into()
    }

    /// `None` for a damaged index.
    pub(crate) fn decode(pack: PackId, bytes: &[u8]) -> Result<Option<Self>, BackupError> {
        let sound = bytes.split_last_chunk::<32>();
        match sound.filter(|(body, digest)| Multihash::of(HashCode::Sha2_256, body).digest() == *digest) {
            Some(([VERSION, body @ ..], _)) => Ok(postcard::from_bytes(body).ok()),
            Some(_) => Err(BackupError::Newer { key: pack.index_key() }),
            None => Ok(None),
        }
    }
}

const VERSION: u8 = 1;
