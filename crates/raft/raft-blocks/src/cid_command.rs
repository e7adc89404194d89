//! The commands of [`CidBlocks`](crate::CidBlocks), and their encoding in the log and in snapshots.
//!
//! A command is a format number, a CID and optional bytes:
//!
//! | format | command | bytes |
//! |---|---|---|
//! | 64 | a put or a delete | the block, or none for a delete |
//! | 65 | an adoption without a mark, which always takes effect | none |
//! | 66 | an adoption with a mark | the mark |
//! | 67 | `ignore_codecs` | none |
//! | 68 | a command of a `StateLogic`, see `state/command.rs` | none |
//! | 69 | an adoption by multihash | the mark |

use core::fmt;
use core::marker::PhantomData;
use std::io;

use blockraft_blocks::CidStore;
use blockraft_blocks::{HashCode, Multihash};
use bytes::Bytes;
use cid::Cid;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

use crate::decode::decode_whole;
use crate::key::Raw;

/// A put or a delete for the store `S`. The reply is `true` if the command added or released the [hold](crate::BlockNode#holds) of
/// `BlockNode` on a block.
///
/// Only a put with the right bytes can be constructed, serialised or applied. Deserialising one doesn't verify it,
/// since members verify many blocks at once. The serde form is meant for binary formats that support borrowed byte
/// slices, such as the log's postcard.
pub struct CidCommand<S> {
    pub(crate) cid: Cid,
    pub(crate) action: Action,
    is_verified: bool,
    store: PhantomData<fn() -> S>,
}

/// What a command does with its block. A command is encoded as a format number, its CID and optional bytes.
#[derive(Clone)]
pub(crate) enum Action {
    Put(Bytes),
    Delete,
    /// Adopts a block that is already in a member's store. `mark` is the sequence number of the group's next delete
    /// when the store was checked, encoded in little-endian order in place of the block's bytes. Only entries written
    /// while a member ran release 0.6 have no mark.
    Adopt {
        mark: Option<u64>,
    },
    /// Adopts a block from a store that is keyed by multihash, so that every CID with that multihash finds it. Requires
    /// protocol version 2.
    AdoptMultihash {
        mark: u64,
    },
    /// Makes the group ignore codecs. The command's CID is unused.
    IgnoreCodecs,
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
        verify::<S>(&cid, &bytes).map(|()| Self::verified_put(cid, bytes))
    }

    pub(crate) const fn verified_put(cid: Cid, bytes: Bytes) -> Self {
        Self::new(cid, Action::Put(bytes))
    }

    /// Deletes a replicated block on every member, unless a [`StateLogic`](crate::StateLogic) holds it.
    #[must_use]
    pub const fn delete(cid: Cid) -> Self {
        Self::new(cid, Action::Delete)
    }

    pub(crate) const fn adopt(cid: Cid, mark: Option<u64>) -> Self {
        Self::new(cid, Action::Adopt { mark })
    }

    pub(crate) const fn adopt_multihash(cid: Cid, mark: u64) -> Self {
        Self::new(cid, Action::AdoptMultihash { mark })
    }

    pub(crate) fn ignore_codecs() -> Self {
        Self::new(Cid::default(), Action::IgnoreCodecs)
    }

    /// Builds a command from its decoded fields; `None` if they are invalid. The block of a put is not verified yet.
    pub(crate) fn of_fields(format: u8, cid: &[u8], bytes: Option<&[u8]>) -> Option<Self> {
        let action = match (format, bytes) {
            (FORMAT, Some(bytes)) => Some(Action::Put(Bytes::copy_from_slice(bytes))),
            (FORMAT, None) => Some(Action::Delete),
            (ADOPTION_FORMAT, None) => Some(Action::Adopt { mark: None }),
            (MARKED_ADOPTION_FORMAT, Some(mark)) => {
                mark.try_into().ok().map(|mark| Action::Adopt { mark: Some(u64::from_le_bytes(mark)) })
            }
            (MULTIHASH_ADOPTION_FORMAT, Some(mark)) => {
                mark.try_into().ok().map(|mark| Action::AdoptMultihash { mark: u64::from_le_bytes(mark) })
            }
            (IGNORE_CODECS_FORMAT, None) => Some(Action::IgnoreCodecs),
            _ => None,
        };
        Some(Self { cid: parse_cid(cid)?, action: action?, is_verified: false, store: PhantomData })
    }

    const fn new(cid: Cid, action: Action) -> Self {
        Self { cid, action, is_verified: true, store: PhantomData }
    }

    /// The block that the command puts or deletes.
    #[must_use]
    pub const fn cid(&self) -> &Cid {
        &self.cid
    }

    /// The bytes of a put; `None` for a delete.
    #[must_use]
    pub const fn bytes(&self) -> Option<&Bytes> {
        if let Action::Put(bytes) = &self.action { Some(bytes) } else { None }
    }
}

/// The CIDv1 of `bytes` with SHA2-256. `codec` is `0x55` for raw bytes, `0x70` for dag-pb or `0x71` for dag-cbor.
#[must_use]
#[expect(clippy::missing_panics_doc, reason = "a digest of 32 bytes always fits")]
pub fn cid_of(codec: u64, bytes: &[u8]) -> Cid {
    let multihash = cid::multihash::Multihash::from_bytes(Multihash::of(HashCode::Sha2_256, bytes).as_bytes());
    Cid::new_v1(codec, multihash.expect("a digest of 32 bytes fits"))
}

/// Fails if the hash function or digest length of `cid` is unsupported, so that no block could be verified against it.
pub(crate) fn check_hash_function<S: CidStore>(cid: &Cid) -> Result<(), InvalidBlock> {
    verify::<S>(cid, &[]).or_else(|error| if error == InvalidBlock::Mismatch { Ok(()) } else { Err(error) })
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

/// Verifies many blocks. Those with SHA2-256 are hashed together, which is much faster.
pub(crate) fn verify_each<S: CidStore>(blocks: &[(Cid, Bytes)]) -> Vec<Result<(), InvalidBlock>> {
    let usual = |cid: &Cid| Multihash::try_from(cid.hash()).ok().filter(|hash| hash.hash_code() == HashCode::Sha2_256);
    let messages = Vec::from_iter(blocks.iter().filter(|(cid, _)| usual(cid).is_some()).map(|(_, bytes)| &**bytes));
    let mut found = Multihash::of_many(HashCode::Sha2_256, &messages).into_iter();
    let result = |(cid, bytes): &(Cid, Bytes)| {
        if usual(cid).is_some_and(|hash| found.next() == Some(hash)) { Ok(()) } else { verify::<S>(cid, bytes) }
    };
    blocks.iter().map(result).collect()
}

/// Verifies the puts that were deserialised.
pub(crate) fn verify_all<S: CidStore>(commands: &[CidCommand<S>]) -> io::Result<()> {
    let unverified = commands.iter().filter(|command| !command.is_verified);
    let blocks = Vec::from_iter(unverified.filter_map(|command| Some((command.cid, command.bytes()?.clone()))));
    blocks.iter().zip(verify_each::<S>(&blocks)).try_for_each(|((cid, _), result)| {
        result.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, format!("block {cid}: {error}")))
    })
}

/// Reads an encoded put without verifying or copying its block.
pub(crate) fn parse_put(command: &[u8]) -> Option<(Cid, &[u8])> {
    let (FORMAT, cid, Some(bytes)) = decode_whole::<(u8, &[u8], Option<&[u8]>)>(command)? else { return None };
    Some((parse_cid(cid)?, bytes))
}

/// Parses a CID. Rejects trailing bytes and non-minimal encodings, so that each CID maps to exactly one key.
pub(crate) fn parse_cid(bytes: &[u8]) -> Option<Cid> {
    Cid::read_bytes(bytes).ok().filter(|cid| cid.encoded_len() == bytes.len())
}

impl<S: CidStore> Serialize for CidCommand<S> {
    fn serialize<T: Serializer>(&self, serializer: T) -> Result<T::Ok, T::Error> {
        // Verify an unverified put before encoding it: a block in the log that doesn't match its CID would stop every
        // member.
        if let Some(bytes) = self.bytes().filter(|_| !self.is_verified) {
            verify::<S>(&self.cid, bytes).map_err(ser::Error::custom)?;
        }
        let mark_bytes;
        let (format, bytes) = match &self.action {
            Action::Put(bytes) => (FORMAT, Some(&**bytes)),
            Action::Delete => (FORMAT, None),
            Action::Adopt { mark: None } => (ADOPTION_FORMAT, None),
            Action::Adopt { mark: Some(mark) } => {
                mark_bytes = mark.to_le_bytes();
                (MARKED_ADOPTION_FORMAT, Some(mark_bytes.as_slice()))
            }
            Action::AdoptMultihash { mark } => {
                mark_bytes = mark.to_le_bytes();
                (MULTIHASH_ADOPTION_FORMAT, Some(mark_bytes.as_slice()))
            }
            Action::IgnoreCodecs => (IGNORE_CODECS_FORMAT, None),
        };
        (format, Raw(&self.cid.to_bytes()), bytes.map(Raw)).serialize(serializer)
    }
}

impl<'de, S: CidStore> Deserialize<'de> for CidCommand<S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (format, cid, bytes) = <(u8, &[u8], Option<&[u8]>)>::deserialize(deserializer)?;
        Self::of_fields(format, cid, bytes).ok_or_else(|| D::Error::custom("not a CID command"))
    }
}

impl<S> Clone for CidCommand<S> {
    fn clone(&self) -> Self {
        Self { action: self.action.clone(), ..*self }
    }
}

impl<S> fmt::Debug for CidCommand<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.action {
            Action::Put(bytes) => write!(f, "Put({}, {} bytes)", self.cid, bytes.len()),
            Action::Delete => write!(f, "Delete({})", self.cid),
            Action::Adopt { .. } => write!(f, "Adopt({})", self.cid),
            Action::AdoptMultihash { .. } => write!(f, "AdoptMultihash({})", self.cid),
            Action::IgnoreCodecs => write!(f, "IgnoreCodecs"),
        }
    }
}

/// The first byte of an encoded put or delete. It differs from all variant indexes of [`Command`](crate::Command), so
/// that `Blocks` and `CidBlocks` reject each other's logs.
const FORMAT: u8 = 64;
const ADOPTION_FORMAT: u8 = 65;
const MARKED_ADOPTION_FORMAT: u8 = 66;
const IGNORE_CODECS_FORMAT: u8 = 67;
/// The first byte of an encoded adoption by multihash. 68 is skipped because the commands of a `StateLogic` use it.
const MULTIHASH_ADOPTION_FORMAT: u8 = 69;

pub(crate) const IDENTITY: u64 = 0;
pub(crate) const RAW: u64 = 0x55;
