//! Sharded UnixFS directories: a hash-array-mapped trie over the names.

use std::collections::BTreeMap;

use blockraft_blocks::Cid;
use bytes::Bytes;

use crate::dag::dag_pb::{PbLink, PbNode};
use crate::dag::entry::Entry;
use crate::dag::metadata::Metadata;
use crate::dag::profile::BlockWithCid;
use crate::dag::unixfs::{UnixFs, UnixFsKind};
use crate::dag::unixfs_options::{FANOUT_MAX, FANOUT_MIN, UnixFsOptions};

/// The trie over a directory's entries.
///
/// The first bits of a name's hash pick a bucket in the root, the next bits a bucket below, until the name is alone.
#[derive(Debug)]
pub(crate) struct HamtBuilder<'a> {
    unixfs_options: &'a UnixFsOptions,
    /// Bits of the hash per level.
    bits: u32,
    blocks: &'a mut Vec<BlockWithCid>,
}

/// Two names have the same hash, so no bucket can separate them.
#[derive(Debug)]
pub(crate) struct NameHashCollision {
    pub(crate) name: Bytes,
}

/// The root of a finished trie or subtrie.
#[derive(Debug)]
pub(crate) struct TrieRoot {
    pub(crate) cid: Cid,
    pub(crate) total_size: u64,
}

impl<'a> HamtBuilder<'a> {
    /// Adds the blocks of the trie to `blocks`, the root last.
    pub(crate) fn build(
        unixfs_options: &'a UnixFsOptions,
        metadata: Metadata,
        entries: impl Iterator<Item = Entry>,
        blocks: &'a mut Vec<BlockWithCid>,
    ) -> Result<TrieRoot, NameHashCollision> {
        let mut entries: Vec<(u64, Entry)> = entries.map(|entry| (hash(&entry.name), entry)).collect();
        // Sort in place: a stable sort would allocate a buffer for half of the entries.
        entries.sort_unstable_by(|(a, one), (b, other)| (a, &one.name).cmp(&(b, &other.name)));
        let bits =
            (unixfs_options.shard_fanout as u64).clamp(FANOUT_MIN, FANOUT_MAX).next_power_of_two().trailing_zeros();
        Self { unixfs_options, bits, blocks }.shard(&entries, ShardPosition::ROOT, metadata)
    }

    /// Sets or removes the entry `name`. `way` lists the shards from the root to the name's bucket; they are rebuilt
    /// and appended to `blocks`, the root last.
    pub(crate) fn change(
        unixfs_options: &'a UnixFsOptions,
        metadata: Metadata,
        way: Vec<Shard>,
        name: &Bytes,
        entry: Option<Entry>,
        blocks: &'a mut Vec<BlockWithCid>,
    ) -> Result<TrieRoot, NameHashCollision> {
        let mut trie = Self { unixfs_options, bits: 0, blocks };
        let mut slot = entry;
        let no_bucket = || NameHashCollision { name: name.clone() };
        for Shard { mut slots, position, bits } in way.into_iter().rev() {
            trie.bits = bits;
            let index = position.index(hash(name), bits).ok_or_else(no_bucket)?;
            let other = slots.remove(&index).filter(|old| !old.name.is_empty() && old.name != name);
            slots.extend(match (slot, other) {
                (Some(new), Some(other)) => {
                    let mut both = [new, other].map(|entry| (hash(&entry.name), entry));
                    both.sort_by_key(|(hash, _)| *hash);
                    Some((index, trie.shard(&both, position.below(index, bits), Metadata::NONE)?.into_slot()))
                }
                (new, other) => new.or(other).map(|entry| (index, entry)),
            });
            if position == ShardPosition::ROOT {
                return Ok(trie.encode(slots, metadata));
            }
            // A shard is needed only if it has several links, or links to a shard below. Otherwise its only entry moves
            // up into the parent shard.
            let is_needed = slots.len() > 1 || slots.values().any(|slot| slot.name.is_empty());
            slot = if is_needed {
                Some(trie.encode(slots, Metadata::NONE).into_slot())
            } else {
                slots.into_values().next()
            };
        }
        Err(no_bucket())
    }

    /// Recursively builds the shard at `position` from `entries`. Fails if the hash runs out of bits before the entries
    /// are separated.
    fn shard(
        &mut self,
        entries: &[(u64, Entry)],
        position: ShardPosition,
        metadata: Metadata,
    ) -> Result<TrieRoot, NameHashCollision> {
        let bits = self.bits;
        let mut slots = ShardSlots::new();
        let index = |hash: u64| position.index(hash, bits);
        for bucket in entries.chunk_by(|(a, _), (b, _)| index(*a) == index(*b)) {
            let Some((hash, first)) = bucket.first() else { continue };
            let index = index(*hash).ok_or_else(|| NameHashCollision { name: first.name.clone() })?;
            let slot = match bucket {
                [(_, entry)] => entry.clone(),
                _ => self.shard(bucket, position.below(index, bits), Metadata::NONE)?.into_slot(),
            };
            slots.insert(index, slot);
        }
        Ok(self.encode(slots, metadata))
    }

    fn encode(&mut self, slots: ShardSlots, metadata: Metadata) -> TrieRoot {
        let bits = self.bits;
        let digits = bits.div_ceil(4) as usize;
        let mut field = [0_u8; FANOUT_MAX as usize / 8];
        let mut links = Vec::new();
        let mut total_size = 0_u64;
        for (index, Entry { name, cid, total_size: size }) in slots {
            if let Some(byte) = field.iter_mut().rev().nth(index / 8) {
                *byte |= 1 << (index % 8);
            }
            let name = [format!("{index:0digits$X}").as_bytes(), &name].concat();
            total_size = total_size.saturating_add(size);
            links.push(PbLink { name: Some(name.into()), cid, size: Some(size) });
        }
        // Strip the bit field's leading zero bytes, as Kubo does.
        let zeros = field.iter().take_while(|byte| **byte == 0).count();
        let message = UnixFs {
            data: Some(Bytes::copy_from_slice(field.get(zeros..).unwrap_or_default())),
            hash_type: Some(MURMUR3),
            fanout: Some(1 << bits),
            ..UnixFs::new(UnixFsKind::HamtShard)
        };
        let bytes = PbNode { links, data: Some(metadata.onto(message).encode().into()) }.encode();
        total_size = total_size.saturating_add(bytes.len() as u64);
        let cid = self.unixfs_options.name_node(bytes).put_into(self.blocks);
        TrieRoot { cid, total_size }
    }
}

impl TrieRoot {
    fn into_slot(self) -> Entry {
        Entry { name: Bytes::new(), cid: self.cid, total_size: self.total_size }
    }
}

/// The links of a shard by bucket. A link without a name leads to a shard below.
type ShardSlots = BTreeMap<usize, Entry>;

/// A shard's position in the trie: the leading bits that all hashes below it share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ShardPosition {
    bits: u32,
    path: u64,
}

impl ShardPosition {
    pub(crate) const ROOT: Self = Self { bits: 0, path: 0 };

    /// Returns the bucket for `hash` in the shard at this position, or `None` if the hash has too few bits left.
    pub(crate) fn index(self, hash: u64, bits: u32) -> Option<usize> {
        let behind = u64::BITS.checked_sub(self.bits + bits)?;
        Some(((hash >> behind) & ((1 << bits) - 1)) as usize)
    }

    pub(crate) const fn below(self, index: usize, bits: u32) -> Self {
        Self { bits: self.bits + bits, path: self.path << bits | index as u64 }
    }

    /// Whether `hash` begins with this position's bits, so that its name belongs in this shard or below it.
    fn leads(self, hash: u64) -> bool {
        match u64::BITS.checked_sub(self.bits) {
            Some(u64::BITS) => true,
            Some(behind) => hash >> behind == self.path,
            None => false,
        }
    }
}

/// A validated shard from an untrusted block. Every entry is in the right bucket, so all names are different.
#[derive(Clone, Debug)]
pub(crate) struct Shard {
    pub(crate) slots: ShardSlots,
    position: ShardPosition,
    pub(crate) bits: u32,
}

/// The content of a bucket.
#[derive(Clone, Debug)]
pub(crate) enum HamtBucket {
    Entry(Entry),
    Shard(Cid, ShardPosition),
}

impl Shard {
    /// Reads a shard, or `None` if the node breaks a rule of the trie.
    pub(crate) fn open(links: Vec<PbLink>, message: &UnixFs, position: ShardPosition) -> Option<Self> {
        let fanout = message.fanout?;
        let is_usual = fanout.is_power_of_two() && (FANOUT_MIN..=FANOUT_MAX).contains(&fanout);
        // Reject an empty shard below the root, where a shard should cover at least two names. Otherwise a few empty
        // shards could form an enormous number of paths.
        let is_needless = position != ShardPosition::ROOT && links.is_empty();
        if message.hash_type != Some(MURMUR3) || !is_usual || is_needless {
            return None;
        }
        let bits = fanout.trailing_zeros();
        if position.bits + bits > u64::BITS {
            return None;
        }
        let digits = format!("{:X}", fanout - 1).len();
        let mut slots = ShardSlots::new();
        for PbLink { name, cid, size } in links {
            let mut label = name?;
            if label.len() < digits {
                return None;
            }
            let name = label.split_off(digits);
            let index = usize::from_str_radix(str::from_utf8(&label).ok()?, 16).ok()?;
            if index as u64 >= fanout || slots.last_key_value().is_some_and(|(last, _)| *last >= index) {
                return None;
            }
            if !name.is_empty() && !position.below(index, bits).leads(hash(&name)) {
                return None;
            }
            slots.insert(index, Entry { name, cid, total_size: size.unwrap_or(0) });
        }
        Some(Self { slots, position, bits })
    }

    /// Returns the content of the bucket that `name` hashes to; `None` if the bucket is empty.
    pub(crate) fn find(&self, name: &[u8]) -> Option<HamtBucket> {
        let index = self.position.index(hash(name), self.bits)?;
        Some(HamtBucket::of(self.slots.get(&index)?.clone(), self.position.below(index, self.bits)))
    }

    /// All buckets, in order.
    pub(crate) fn into_buckets(self) -> impl DoubleEndedIterator<Item = HamtBucket> {
        self.slots.into_iter().map(move |(index, slot)| HamtBucket::of(slot, self.position.below(index, self.bits)))
    }

    /// Iterates over the shard's links. A link to a child shard appears as an entry with an empty name.
    pub(crate) fn slots(&self) -> impl Iterator<Item = &Entry> {
        self.slots.values()
    }
}

impl HamtBucket {
    fn of(slot: Entry, position: ShardPosition) -> Self {
        if slot.name.is_empty() { Self::Shard(slot.cid, position) } else { Self::Entry(slot) }
    }
}

/// The first 64 bits of MurmurHash3 x64 128 with seed 0.
pub(crate) fn hash(name: &[u8]) -> u64 {
    const C1: u64 = 0x87c3_7b91_1142_53d5;
    const C2: u64 = 0x4cf5_ad43_2745_937f;
    let mix1 = |k: u64| k.wrapping_mul(C1).rotate_left(31).wrapping_mul(C2);
    let mix2 = |k: u64| k.wrapping_mul(C2).rotate_left(33).wrapping_mul(C1);
    let last = |mut k: u64| {
        k = (k ^ k >> 33).wrapping_mul(0xff51_afd7_ed55_8ccd);
        k = (k ^ k >> 33).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
        k ^ k >> 33
    };
    let words = |block: &[u8; 16]| {
        let both = u128::from_le_bytes(*block);
        (both as u64, (both >> 64) as u64)
    };

    let mut h1 = 0_u64;
    let mut h2 = 0_u64;
    let (blocks, tail) = name.as_chunks::<16>();
    for block in blocks {
        let (k1, k2) = words(block);
        h1 = (h1 ^ mix1(k1)).rotate_left(27).wrapping_add(h2).wrapping_mul(5).wrapping_add(0x52dc_e729);
        h2 = (h2 ^ mix2(k2)).rotate_left(31).wrapping_add(h1).wrapping_mul(5).wrapping_add(0x3849_5ab5);
    }
    // Pad the tail to a full 16-byte block. Zero padding doesn't change the hash.
    let mut padded = [0; 16];
    padded.iter_mut().zip(tail).for_each(|(slot, byte)| *slot = *byte);
    let (k1, k2) = words(&padded);
    h1 ^= mix1(k1) ^ name.len() as u64;
    h2 ^= mix2(k2) ^ name.len() as u64;
    h1 = h1.wrapping_add(h2);
    h2 = h2.wrapping_add(h1);
    last(h1).wrapping_add(last(h2))
}

/// The multicodec code of MurmurHash3, which shards use to hash names.
const MURMUR3: u64 = 0x22;
