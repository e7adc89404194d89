//! The bytes of a multihash or a CID, in a form that keeps a large index small.

use core::cmp::Ordering;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The bytes of a block's multihash or CID. A `Key` takes 40 bytes of memory, whereas a `Cid` takes 96, and needs no
/// allocation for the usual CIDs with a 32-byte digest.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Key {
    Short { length: u8, bytes: [u8; SHORT_BYTES_MAX] },
    Long(Box<[u8]>),
}

impl Key {
    pub(crate) fn new(source: &[u8]) -> Self {
        let mut bytes = [0; SHORT_BYTES_MAX];
        let Some(start) = bytes.get_mut(..source.len()) else { return Self::Long(source.into()) };
        start.copy_from_slice(source);
        Self::Short { length: source.len() as u8, bytes }
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Short { length, bytes } => bytes.get(..usize::from(*length)).unwrap_or(bytes),
            Self::Long(bytes) => bytes,
        }
    }

    /// The prefix and the multihash. Only a CIDv1 has a prefix: its version, and the varint of its codec.
    pub(crate) fn split(&self) -> (&[u8], &[u8]) {
        let codec = self.as_bytes().strip_prefix(&[1]).and_then(|rest| rest.iter().position(|byte| *byte < 0x80));
        self.as_bytes().split_at_checked(codec.map_or(0, |last| last + 2)).unwrap_or_default()
    }

    /// Whether the hash function is the identity, so that the key contains its block.
    pub(crate) fn is_inline(&self) -> bool {
        self.split().1.starts_with(&[0])
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_bytes().cmp(other.as_bytes())
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.as_bytes())
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = <&[u8]>::deserialize(deserializer)?;
        (bytes.len() <= BYTES_MAX)
            .then(|| Self::new(bytes))
            .ok_or_else(|| D::Error::custom("the key is longer than any CID"))
    }
}

/// A byte slice that is serialised as one byte string. serde would write a plain slice one byte at a time.
pub(crate) struct Raw<'a>(pub(crate) &'a [u8]);

impl Serialize for Raw<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

const SHORT_BYTES_MAX: usize = 38;

/// The maximum length of a key, in bytes: a CID version, two varints of ten bytes, a digest length and a digest of 64
/// bytes.
const BYTES_MAX: usize = 86;
