//! The commands of [`CidBlocks`](crate::CidBlocks), and their encoding in the log and in snapshots.

use core::fmt;
use core::marker::PhantomData;

use blockraft_blocks::Multihash;
use bytes::Bytes;
use cid::Cid;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tracing::error;

use crate::cid_store::CidStore;
use crate::key::Raw;

/// A put or a delete for the store `S`. The reply is `true` if the command added or removed a block.
///
/// A put always holds a verified block, also after deserialisation. The serde form is meant for binary formats that lend
/// their bytes, such as the log's postcard.
pub struct CidCommand<S> {
    pub(crate) cid: Cid,
    pub(crate) bytes: Option<Bytes>,
    pub(crate) store: PhantomData<fn() -> S>,
}

/// Why [`CidCommand::put`] refused a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidBlock {
    /// The bytes don't have the hash in the CID.
    #[error("the bytes don't match the hash in the CID")]
    Mismatch,
    /// The hash function, or this digest length of it, isn't known.
    #[error("can't verify a digest of {length} bytes with the multihash code {code:#x}: implement `CidStore::digest`")]
    UnknownHash {
        /// The multihash code.
        code: u64,
        /// The length of the digest in the CID.
        length: u8,
    },
}

impl<S: CidStore> CidCommand<S> {
    /// Stores a block on every member.
    ///
    /// # Errors
    /// The bytes can't be verified against the CID.
    pub fn put(cid: Cid, bytes: impl Into<Bytes>) -> Result<Self, InvalidBlock> {
        let bytes = bytes.into();
        verify::<S>(&cid, &bytes).map(|()| Self { cid, bytes: Some(bytes), store: PhantomData })
    }

    /// Deletes a replicated block on every member.
    #[must_use]
    pub const fn delete(cid: Cid) -> Self {
        Self { cid, bytes: None, store: PhantomData }
    }

    /// The block that the command puts or deletes.
    #[must_use]
    pub const fn cid(&self) -> &Cid {
        &self.cid
    }

    /// The bytes of a put; `None` for a delete.
    #[must_use]
    pub const fn bytes(&self) -> Option<&Bytes> {
        self.bytes.as_ref()
    }
}

pub(crate) fn verify<S: CidStore>(cid: &Cid, bytes: &[u8]) -> Result<(), InvalidBlock> {
    let hash = cid.hash();
    let unknown = InvalidBlock::UnknownHash { code: hash.code(), length: hash.size() };
    let is_intact = match Multihash::try_from(hash) {
        Ok(multihash) => Multihash::of(multihash.hash_code(), bytes) == multihash,
        Err(_) if hash.code() == IDENTITY => hash.digest() == bytes,
        Err(_) => S::digest(hash.code(), bytes).ok_or(unknown)? == hash.digest(),
    };
    if is_intact { Ok(()) } else { Err(InvalidBlock::Mismatch) }
}

/// Reads a CID that fills `bytes` and has its shortest encoding, so that each CID has one key.
pub(crate) fn parse_cid(bytes: &[u8]) -> Option<Cid> {
    Cid::read_bytes(bytes).ok().filter(|cid| cid.encoded_len() == bytes.len())
}

impl<S> Serialize for CidCommand<S> {
    fn serialize<T: Serializer>(&self, serializer: T) -> Result<T::Ok, T::Error> {
        (FORMAT, Raw(&self.cid.to_bytes()), self.bytes.as_deref().map(Raw)).serialize(serializer)
    }
}

impl<'de, S: CidStore> Deserialize<'de> for CidCommand<S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (format, cid, bytes) = <(u8, &[u8], Option<&[u8]>)>::deserialize(deserializer)?;
        let cid = parse_cid(cid).filter(|_| format == FORMAT).ok_or_else(|| D::Error::custom("not a CID command"))?;
        let Some(bytes) = bytes else { return Ok(Self::delete(cid)) };
        // postcard drops the text of a custom error.
        let put = Self::put(cid, bytes.to_vec()).inspect_err(|error| error!(%cid, %error, "block_not_verified"));
        put.map_err(D::Error::custom)
    }
}

impl<S> Clone for CidCommand<S> {
    fn clone(&self) -> Self {
        Self { cid: self.cid, bytes: self.bytes.clone(), store: PhantomData }
    }
}

impl<S> fmt::Debug for CidCommand<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.bytes {
            Some(bytes) => write!(f, "Put({}, {} bytes)", self.cid, bytes.len()),
            None => write!(f, "Delete({})", self.cid),
        }
    }
}

/// Far from the variants of [`Command`](crate::Command), so that neither state machine accepts the other's log.
const FORMAT: u8 = 64;

const IDENTITY: u64 = 0;
