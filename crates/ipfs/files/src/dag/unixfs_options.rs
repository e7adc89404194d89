//! UnixFS import options: a profile, and the rarer settings that affect a CID.

use blockraft_blocks::cid::{CidVersion, INLINE_BYTES_MAX};
use blockraft_blocks::{Block, Cid, Codec, HashCode};
use bytes::Bytes;
use thiserror::Error;

use crate::dag::chunker::{Chunker, RabinParameters};
use crate::dag::profile::{BlockWithCid, UnixFsProfile};
use crate::dag::protobuf::push_varint;

/// All settings that determine the CIDs of files and directories: the options of `ipfs add`.
///
/// The `set_` methods check values from users. The builders accept any value in the fields.
///
/// ```
/// use blockraft_files::dag::profile::UnixFsProfile;
/// use blockraft_files::dag::unixfs_options::{DagLayout, UnixFsOptions};
///
/// let mut recipe = UnixFsOptions::from(UnixFsProfile::default());
/// recipe.layout = DagLayout::Trickle;
/// recipe.set_chunker("buzhash", 2 << 20)?;
/// # Ok::<(), blockraft_files::dag::unixfs_options::UnixFsOptionsError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct UnixFsOptions {
    /// The commonly used settings, such as the CID version, the chunk size and the leaf format.
    pub profile: UnixFsProfile,
    /// The hash function. Any other than sha2-256 gives CIDv1, whatever the profile says.
    pub hash: HashCode,
    /// The shape of a file's tree.
    pub layout: DagLayout,
    /// The algorithm that splits a file into leaf blocks.
    pub chunker: Chunker,
    /// Blocks of at most this length, and of at most 128 bytes, become identity CIDs. The builders don't return them.
    pub inline_bytes_max: Option<usize>,
    /// The maximum number of entries in an unsharded directory. A directory with more is sharded even if it is within
    /// the profile's size limit.
    pub directory_links_max: Option<usize>,
    /// The number of buckets per HAMT shard: a power of two from 8 to 1,024. Other values are clamped to that range and
    /// rounded up.
    pub shard_fanout: usize,
}

/// The shape of a file's tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum DagLayout {
    /// All leaves are equally deep.
    #[default]
    Balanced,
    /// Each node has leaves first, and then ever deeper trees. The first bytes are close to the root.
    Trickle,
}

/// An invalid option value.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum UnixFsOptionsError {
    /// The chunker string isn't recognised.
    #[error("chunker {text:?} is not supported: use size-BYTES, buzhash, rabin, rabin-AVG or rabin-MIN-AVG-MAX")]
    Chunker {
        /// The rejected chunker string.
        text: String,
    },
    /// The chunker's chunks would be empty, or too large for a block.
    #[error("chunker {text:?} is not supported: a chunk has 1 to {bytes_max} bytes")]
    ChunkBytes {
        /// The rejected chunker string.
        text: String,
        /// The maximum chunk size in bytes.
        bytes_max: usize,
    },
    /// The chunk sizes of a `rabin` chunker don't satisfy `16 <= MIN < AVG < MAX`.
    #[error("chunker {text:?} is not supported: it needs 16 <= MIN < AVG < MAX, and MIN is AVG/3 by default")]
    RabinBytes {
        /// The rejected chunker string.
        text: String,
    },
    /// The option `max-file-links` is below 2 or above `FILE_LINKS_MAX`.
    #[error("option max-file-links must be from 2 to {FILE_LINKS_MAX}")]
    FileLinks,
    /// The inline limit is larger than an identity CID can store.
    #[error("option inline-limit must be at most {INLINE_BYTES_MAX} bytes")]
    InlineBytes,
    /// The HAMT fanout isn't a power of two from 8 to 1,024.
    #[error("option max-hamt-fanout must be a power of two from {FANOUT_MIN} to {FANOUT_MAX}")]
    Fanout,
}

impl UnixFsOptions {
    /// The profile, with sha2-256, balanced trees, fixed chunks, no inlining, and shards of 256 buckets.
    #[must_use]
    pub const fn new(profile: UnixFsProfile) -> Self {
        Self {
            profile,
            hash: HashCode::Sha2_256,
            layout: DagLayout::Balanced,
            chunker: Chunker::Fixed,
            inline_bytes_max: None,
            directory_links_max: None,
            shard_fanout: 256,
        }
    }

    /// Sets the chunker from a value of `ipfs add --chunker`. An empty string and `default` change nothing.
    ///
    /// # Errors
    ///
    /// [`UnixFsOptionsError`] for an unknown chunker, or if a leaf could be longer than `block_bytes_max`.
    pub fn set_chunker(&mut self, text: &str, block_bytes_max: usize) -> Result<(), UnixFsOptionsError> {
        let number = |word: &str, label: &str| {
            let digits = word.strip_prefix(label).unwrap_or(word);
            digits.parse::<usize>().map_err(|_| UnixFsOptionsError::Chunker { text: text.to_owned() })
        };
        let rabin = |min, average, max| {
            RabinParameters::new(min, average, max)
                .map(Chunker::Rabin)
                .ok_or(UnixFsOptionsError::RabinBytes { text: text.to_owned() })
        };
        let around = |average: usize| rabin(average / 3, average, average.saturating_add(average / 2));
        let mut changed = *self;
        changed.chunker = match *text.splitn(5, '-').collect::<Vec<_>>() {
            ["" | "default"] => return Ok(()),
            ["size", bytes] => {
                changed.profile.chunk_bytes = number(bytes, "")?;
                Chunker::Fixed
            }
            ["buzhash"] => Chunker::Buzhash,
            ["rabin"] => around(RABIN_AVERAGE_BYTES)?,
            ["rabin", average] => around(number(average, "")?)?,
            ["rabin", min, average, max] => {
                rabin(number(min, "min:")?, number(average, "avg:")?, number(max, "max:")?)?
            }
            _ => return Err(UnixFsOptionsError::Chunker { text: text.to_owned() }),
        };
        let bytes_max = block_bytes_max.saturating_sub(LEAF_OVERHEAD_MAX);
        if !(1..=bytes_max).contains(changed.chunker.lengths(changed.profile.chunk_bytes).end()) {
            return Err(UnixFsOptionsError::ChunkBytes { text: text.to_owned(), bytes_max });
        }
        *self = changed;
        Ok(())
    }

    /// Sets the maximum number of links per file node, like `ipfs add --max-file-links`.
    ///
    /// # Errors
    ///
    /// [`UnixFsOptionsError::FileLinks`] outside of 2 to 10,000.
    pub fn set_file_links(&mut self, links: u64) -> Result<(), UnixFsOptionsError> {
        let links = usize::try_from(links).ok().filter(|links| (2..=FILE_LINKS_MAX).contains(links));
        self.profile.links_per_node = links.ok_or(UnixFsOptionsError::FileLinks)?;
        Ok(())
    }

    /// Enables inlining of blocks of up to `bytes_max` bytes (32 by default), like `ipfs add --inline-limit`.
    ///
    /// # Errors
    ///
    /// [`UnixFsOptionsError::InlineBytes`] above 128.
    pub fn set_inline(&mut self, bytes_max: Option<u64>) -> Result<(), UnixFsOptionsError> {
        let bytes_max = usize::try_from(bytes_max.unwrap_or(32)).ok().filter(|bytes| *bytes <= INLINE_BYTES_MAX);
        self.inline_bytes_max = Some(bytes_max.ok_or(UnixFsOptionsError::InlineBytes)?);
        Ok(())
    }

    /// Sets the maximum number of entries in an unsharded directory, like `ipfs add --max-directory-links`; 0 means no
    /// limit.
    pub fn set_directory_links(&mut self, links: u64) {
        self.directory_links_max = usize::try_from(links).ok().filter(|links| *links != 0);
    }

    /// Sets the number of buckets per HAMT shard, like `ipfs add --max-hamt-fanout`; 0 changes nothing.
    ///
    /// # Errors
    ///
    /// [`UnixFsOptionsError::Fanout`] unless a power of two from 8 to 1,024.
    pub fn set_shard_fanout(&mut self, fanout: u64) -> Result<(), UnixFsOptionsError> {
        match fanout {
            0 => {}
            FANOUT_MIN..=FANOUT_MAX if fanout.is_power_of_two() => self.shard_fanout = fanout as usize,
            _ => return Err(UnixFsOptionsError::Fanout),
        }
        Ok(())
    }

    /// The minimum chunk size in bytes, at least 1. A file's last chunk may be shorter.
    #[must_use]
    pub fn chunk_bytes_min(&self) -> usize {
        (*self.chunker.lengths(self.profile.chunk_bytes).start()).max(1)
    }

    /// Hashes an encoded dag-pb node, and returns the block with its CID. That is an identity CID if the options inline
    /// the block.
    pub(crate) fn name_node(&self, bytes: Vec<u8>) -> BlockWithCid {
        self.name(Codec::DAG_PB, Block::hash(self.hash, Bytes::from(bytes)))
    }

    /// Pairs `block` with the CID that these options give it: an identity CID, a CIDv0 or a CIDv1.
    pub(crate) fn name(&self, codec: Codec, block: Block) -> BlockWithCid {
        let is_small = self.inline_bytes_max.is_some_and(|bytes_max| block.bytes().len() <= bytes_max);
        let inlined = if is_small { identity(codec, block.bytes()) } else { None };
        let cid = inlined.unwrap_or_else(|| match self.profile.cid_version {
            CidVersion::V0 if codec == Codec::DAG_PB => {
                Cid::v0(*block.multihash()).unwrap_or_else(|_| block.cid(codec))
            }
            CidVersion::V0 | CidVersion::V1 => block.cid(codec),
        });
        BlockWithCid { cid, block }
    }
}

impl From<UnixFsProfile> for UnixFsOptions {
    fn from(profile: UnixFsProfile) -> Self {
        Self::new(profile)
    }
}

impl Default for UnixFsOptions {
    /// The default profile.
    fn default() -> Self {
        Self::new(UnixFsProfile::default())
    }
}

/// The identity CID of a block, unless the block is too long.
fn identity(codec: Codec, bytes: &[u8]) -> Option<Cid> {
    let mut cid = Vec::new();
    // The CID's prefix: version 1, the codec, the identity hash code 0, and the length.
    for number in [1, codec.0, 0, bytes.len() as u64] {
        push_varint(&mut cid, number);
    }
    cid.extend_from_slice(bytes);
    Cid::from_bytes(&cid).ok()
}

/// The maximum number of bytes that a leaf needs in addition to the file's bytes, including a mode and a time.
const LEAF_OVERHEAD_MAX: usize = 64;

/// The maximum number of links of a node of a file. They stay in memory until the node is full.
const FILE_LINKS_MAX: usize = 10_000;

/// The average chunk size of `rabin` without parameters.
const RABIN_AVERAGE_BYTES: usize = 256 << 10;

/// The minimum number of buckets per HAMT shard, which fills one byte of the shard's bit field.
pub(crate) const FANOUT_MIN: u64 = 8;

/// The maximum number of buckets of a readable shard, as in kubo.
pub(crate) const FANOUT_MAX: u64 = 1024;
