//! The index of a pack: `version u8 | postcard | SHA-256 of both`.

use blockraft_blocks::{HashCode, Multihash};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::packs::layout::PackFormatError;

/// Lists the intact blocks of a pack.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Index {
    /// The length of the pack.
    pub pack_bytes: u64,
    /// Each block's multihash, and the offset and length of its bytes in the pack.
    pub blocks: Vec<(Multihash, u32, u32)>,
}

impl Index {
    /// Encodes the index as the content of its bucket object.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut bytes = postcard::to_vec(&(VERSION, self)).expect("postcard can serialize integers and multihashes");
        let digest = Multihash::of(HashCode::Sha2_256, &bytes);
        bytes.extend_from_slice(digest.digest());
        bytes.into()
    }

    /// Reads the output of [`encode`](Self::encode).
    ///
    /// # Errors
    /// See [`PackFormatError`].
    pub fn decode(bytes: &[u8]) -> Result<Self, PackFormatError> {
        let intact = bytes.split_last_chunk::<32>();
        match intact.filter(|(body, digest)| Multihash::of(HashCode::Sha2_256, body).digest() == *digest) {
            Some(([VERSION, body @ ..], _)) => postcard::from_bytes(body).map_err(|_| PackFormatError::Damaged),
            Some(_) => Err(PackFormatError::Newer),
            None => Err(PackFormatError::Damaged),
        }
    }
}

const VERSION: u8 = 1;
