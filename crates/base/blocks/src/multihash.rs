//! The multihash of a block: its hash function and digest.

use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::str::FromStr;

use multibase::Base;
use serde::de::{Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thiserror::Error;

use crate::hash::{HashCode, UnsupportedHash};
use crate::sha256;

/// The key of a block: the multihash bytes (hash code, digest length, digest), always with a [`HashCode`] and a digest
/// of exactly its length.
///
/// Multihashes are ordered by their bytes, and stores list blocks in the same order. Text is base58btc of the bytes, as
/// IPFS prints multihashes (`Qm…` for sha2-256). With serde, a multihash is a byte string, or text in human-readable
/// formats; both are validated when read.
#[derive(Clone, Copy, Eq)]
pub struct Multihash {
    // Padded with zeros. No valid multihash is a prefix of another, so comparing the padded arrays gives the same
    // result as comparing the multihashes.
    bytes: [u8; MULTIHASH_BYTES_MAX],
    length: u8,
}

/// Bytes or text that aren't an accepted multihash.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ParseMultihashError {
    /// The varint for the hash code or the digest length is truncated, too large, or not in its shortest form.
    #[error("not a multihash: bad varint")]
    Varint,
    /// The hash function isn't supported.
    #[error(transparent)]
    Unsupported(#[from] UnsupportedHash),
    /// The digest doesn't have the length of its hash function.
    #[error("{hash} has digests of {} bytes, not of {digest_bytes}", hash.digest_bytes())]
    DigestLength {
        /// The hash function.
        hash: HashCode,
        /// The digest's actual or declared length in bytes.
        digest_bytes: u64,
    },
    /// The text isn't base58btc, or is too long to be a multihash.
    #[error("not a multihash: not base58btc")]
    Base58,
}

impl Multihash {
    /// Hashes `bytes`.
    #[must_use]
    pub fn of(hash: HashCode, bytes: &[u8]) -> Self {
        let digest = match hash {
            HashCode::Sha2_256 => return Self::of_sha2_256(&sha256::of(bytes)),
            hash => hash.digest(bytes),
        };
        Self::wrap(hash, digest.digest()).expect("the hash function returned a digest of its own length")
    }

    /// Hashes `messages`, in order.
    ///
    /// For sha2-256, this is much faster than hashing the messages one at a time.
    #[must_use]
    pub fn of_many(hash: HashCode, messages: &[&[u8]]) -> Vec<Self> {
        match hash {
            HashCode::Sha2_256 => sha256::of_many(messages).iter().map(Self::of_sha2_256).collect(),
            hash => messages.iter().map(|bytes| Self::of(hash, bytes)).collect(),
        }
    }

    #[inline]
    fn of_sha2_256(digest: &sha256::Digest) -> Self {
        let mut bytes = [0; MULTIHASH_BYTES_MAX];
        bytes[..SHA2_256_HEAD.len()].copy_from_slice(&SHA2_256_HEAD);
        bytes[SHA2_256_HEAD.len()..SHA2_256_BYTES].copy_from_slice(digest);
        Self { bytes, length: SHA2_256_BYTES as u8 }
    }

    /// Makes a multihash of a known digest.
    ///
    /// # Errors
    ///
    /// [`ParseMultihashError::DigestLength`] unless `digest` has the length of `hash`.
    pub fn wrap(hash: HashCode, digest: &[u8]) -> Result<Self, ParseMultihashError> {
        if digest.len() != hash.digest_bytes() {
            return Err(ParseMultihashError::DigestLength { hash, digest_bytes: digest.len() as u64 });
        }
        let mut bytes = [0; MULTIHASH_BYTES_MAX];
        let mut buffer = unsigned_varint::encode::u64_buffer();
        let code = unsigned_varint::encode::u64(hash.code(), &mut buffer);
        // The indexing below can't panic: the array is large enough for the code and the digest of every hash function.
        let (head, rest) = bytes.split_at_mut(code.len());
        head.copy_from_slice(code);
        rest[0] = digest.len() as u8;
        rest[1..=digest.len()].copy_from_slice(digest);
        Ok(Self { bytes, length: (code.len() + 1 + digest.len()) as u8 })
    }

    /// Reads a multihash that fills `bytes` exactly.
    ///
    /// # Errors
    ///
    /// Each variant of [`ParseMultihashError`] but `Base58`.
    #[inline]
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, ParseMultihashError> {
        match bytes.strip_prefix(&SHA2_256_HEAD).map(<&sha256::Digest>::try_from) {
            Some(Ok(digest)) => Ok(Self::of_sha2_256(digest)),
            _ => Self::parse(bytes),
        }
    }

    /// As [`from_bytes`](Self::from_bytes), without the shortcut for sha2-256.
    fn parse(bytes: &[u8]) -> Result<Self, ParseMultihashError> {
        let (code, rest) = varint(bytes).ok_or(ParseMultihashError::Varint)?;
        let hash = HashCode::try_from(code)?;
        let (digest_bytes, digest) = varint(rest).ok_or(ParseMultihashError::Varint)?;
        if digest_bytes != hash.digest_bytes() as u64 {
            return Err(ParseMultihashError::DigestLength { hash, digest_bytes });
        }
        Self::wrap(hash, digest)
    }

    /// The multihash bytes, at most [`MULTIHASH_BYTES_MAX`].
    #[must_use]
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        self.bytes.get(..usize::from(self.length)).unwrap_or(&self.bytes)
    }

    /// The hash function.
    #[must_use]
    pub fn hash_code(&self) -> HashCode {
        let code = unsigned_varint::decode::u64(&self.bytes).ok().map(|(code, _)| code);
        code.and_then(|code| HashCode::try_from(code).ok()).expect("every multihash is made from a HashCode")
    }

    /// The digest alone.
    #[must_use]
    pub fn digest(&self) -> &[u8] {
        let bytes = self.as_bytes();
        bytes.get(bytes.len() - self.hash_code().digest_bytes()..).unwrap_or_default()
    }

    /// Whether `bytes` hash to this multihash.
    #[must_use]
    pub fn names(&self, bytes: &[u8]) -> bool {
        self.hash_code().digest(bytes).digest() == self.digest()
    }
}

impl Hash for Multihash {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        // Hash neither the padding nor the length, since no multihash is a prefix of another. Write the usual 34 bytes
        // as integers, which hashers process faster than a slice of unknown length.
        match self.as_bytes().as_chunks() {
            ([first, second], &[third, fourth]) => {
                state.write_u128(u128::from_ne_bytes(*first));
                state.write_u128(u128::from_ne_bytes(*second));
                state.write_u16(u16::from_ne_bytes([third, fourth]));
            }
            _ => state.write(self.as_bytes()),
        }
    }
}

impl PartialEq for Multihash {
    /// Compares fixed-size chunks, which avoids a call to `memcmp`. The lengths needn't be compared, since the bytes
    /// determine them.
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        let (ours, our_rest) = self.bytes.as_chunks::<16>();
        let (theirs, their_rest) = other.bytes.as_chunks::<16>();
        ours.iter().zip(theirs).all(|(ours, theirs)| ours == theirs) && our_rest == their_rest
    }
}

impl Ord for Multihash {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        // Fast path: compare the first eight bytes as one integer. They nearly always differ, which avoids a call to
        // `memcmp`.
        let head = |name: &Self| name.bytes.first_chunk().copied().map(u64::from_be_bytes);
        head(self).cmp(&head(other)).then_with(|| self.bytes.cmp(&other.bytes))
    }
}

impl PartialOrd for Multihash {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl FromStr for Multihash {
    type Err = ParseMultihashError;

    fn from_str(text: &str) -> Result<Self, ParseMultihashError> {
        // Decoding base58 takes quadratic time, so longer text is refused first.
        if text.len() > BASE58_CHARACTERS_MAX {
            return Err(ParseMultihashError::Base58);
        }
        let bytes = Base::Base58Btc.decode(text).map_err(|_| ParseMultihashError::Base58)?;
        Self::from_bytes(&bytes)
    }
}

impl fmt::Display for Multihash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&Base::Base58Btc.encode(self.as_bytes()))
    }
}

impl fmt::Debug for Multihash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Multihash {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            serializer.serialize_bytes(self.as_bytes())
        }
    }
}

impl<'de> Deserialize<'de> for Multihash {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            deserializer.deserialize_str(MultihashVisitor)
        } else {
            deserializer.deserialize_bytes(MultihashVisitor)
        }
    }
}

struct MultihashVisitor;

impl<'de> Visitor<'de> for MultihashVisitor {
    type Value = Multihash;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a multihash, as bytes or as base58btc text")
    }

    fn visit_bytes<E: serde::de::Error>(self, bytes: &[u8]) -> Result<Multihash, E> {
        Multihash::from_bytes(bytes).map_err(E::custom)
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Multihash, E> {
        text.parse().map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut sequence: A) -> Result<Multihash, A::Error> {
        let mut bytes = Vec::with_capacity(MULTIHASH_BYTES_MAX);
        while let Some(byte) = sequence.next_element::<u8>()? {
            if bytes.len() == MULTIHASH_BYTES_MAX {
                return Err(A::Error::custom("the value is longer than any multihash"));
            }
            bytes.push(byte);
        }
        self.visit_bytes(&bytes)
    }
}

/// Reads a varint in its shortest form, of at most nine bytes as the multiformats specification requires. Also returns
/// the remaining bytes.
pub(crate) fn varint(bytes: &[u8]) -> Option<(u64, &[u8])> {
    // Enforce the nine-byte limit: `unsigned_varint` would also accept ten bytes, and drop the bits that don't fit into
    // 64.
    unsigned_varint::decode::u64(bytes).ok().filter(|(_, rest)| bytes.len() - rest.len() <= 9)
}

/// The longest accepted multihash in bytes: code and length of sha2-512, and its digest.
pub const MULTIHASH_BYTES_MAX: usize = 66;

/// The prefix of a sha2-256 multihash: its hash code and digest length.
const SHA2_256_HEAD: [u8; 2] = [0x12, 32];
const SHA2_256_BYTES: usize = 34;

/// Maximum length of a multihash in text form; enough for 66 bytes in base58.
const BASE58_CHARACTERS_MAX: usize = 92;
