//! The objects in a run's bucket.
//!
//! Damage hides an object's bytes from the nodes, but not from the checkers: it is an injected fault, and ends with the
//! fault phase, when an operator restores the object.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};

use blockraft_blocks::Multihash;
use blockraft_node_core::packs::pack::scan;
use blockraft_objects::{ErrorKind, ObjectError, ObjectInfo};
use bytes::Bytes;

use crate::call::Author;
use crate::invariant::{Invariant, Verdict, demand};
use crate::rng::SeededRng;

#[derive(Debug, Default)]
pub(crate) struct Objects {
    stored: BTreeMap<String, Object>,
    /// The bytes first sent for each key, even if the object is gone.
    sent: BTreeMap<String, Bytes>,
    /// The keys that ever had damage.
    damaged: BTreeSet<String>,
    /// The keys that were read wrongly.
    misread: BTreeSet<String>,
    /// How many objects have landed.
    pub(crate) landings: u64,
}

#[derive(Debug)]
pub(crate) struct Object {
    pub(crate) bytes: Bytes,
    /// The intact blocks of a pack, with their offsets.
    pub(crate) blocks: BTreeMap<Multihash, u32>,
    pub(crate) author: Author,
    /// The number of the landing.
    pub(crate) landing: u64,
    damage: Option<Damage>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Damage {
    /// The byte at this offset has changed.
    Rot(usize),
    Loss,
}

impl Objects {
    pub(crate) fn get(&self, key: &str) -> Option<&Object> {
        self.stored.get(key)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (&String, &Bytes)> {
        self.stored.iter().map(|(key, object)| (key, &object.bytes))
    }

    /// The objects below a prefix, with their keys relative to that prefix.
    pub(crate) fn below<'a>(&'a self, parent: &str) -> impl Iterator<Item = (&'a str, &'a Object)> + use<'a> {
        let prefix = format!("{parent}/");
        let behind = self.stored.range::<str, _>((Bound::Included(prefix.as_str()), Bound::Unbounded));
        behind.map_while(move |(key, object)| Some((key.strip_prefix(prefix.as_str())?, object)))
    }

    /// Stores `stored` for a put of `sent`. Only a probe may change its contents.
    pub(crate) fn put(&mut self, key: &str, (sent, stored): (&Bytes, Bytes), author: Author) -> Verdict {
        let blocks = if is_pack(key) { scan(&stored).blocks } else { Vec::new() };
        let blocks = blocks.into_iter().map(|(name, offset, _)| (name, offset)).collect();
        self.landings += 1;
        let object = Object { bytes: stored, blocks, author, landing: self.landings, damage: None };
        self.stored.insert(key.to_owned(), object);
        let first = self.sent.entry(key.to_owned()).or_insert_with(|| sent.clone());
        demand(first == sent || is_probe(key), Invariant::KeysAreUsedOnce, || {
            format!("{key} is written with two contents")
        })
    }

    pub(crate) fn was_put(&self, key: &str) -> bool {
        self.sent.contains_key(key)
    }

    pub(crate) fn delete(&mut self, key: &str) -> Option<Object> {
        self.stored.remove(key)
    }

    pub(crate) fn read(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        let object = self.get(key).filter(|object| !object.is_lost());
        let object = object.ok_or_else(|| ObjectError::new(ErrorKind::NotFound, "no such object"))?;
        if (object.bytes.len() as u64) < range.end {
            return Err(ObjectError::new(ErrorKind::OutOfRange, "the object is shorter"));
        }
        let bytes = match object.damage {
            Some(Damage::Rot(at)) => flipped(&object.bytes, at, ROT_BIT),
            Some(Damage::Loss) | None => object.bytes.clone(),
        };
        Ok(bytes.slice(range.start as usize..range.end as usize))
    }

    pub(crate) fn list(&self, parent: &str) -> Vec<ObjectInfo> {
        let visible = self.below(parent).filter(|(_, object)| !object.is_lost());
        visible.map(|(name, object)| ObjectInfo::new(format!("{parent}/{name}"), object.bytes.len() as u64)).collect()
    }

    /// Whether this is the first wrong read of the key.
    pub(crate) fn misread(&mut self, key: &str) -> bool {
        self.misread.insert(key.to_owned())
    }

    /// Lets a pack rot or vanish. The newest catalog chunk under its prefix vanishes with it.
    pub(crate) fn damage(&mut self, rng: &mut SeededRng) {
        let packs = self.stored.keys().filter(|key| is_pack(key)).count() as u64;
        let drawn = self.stored.iter_mut().filter(|(key, _)| is_pack(key)).nth(rng.below(packs) as usize);
        let Some((key, object)) = drawn else { return };
        let rot = Damage::Rot(rng.below(object.bytes.len() as u64) as usize);
        object.damage = rng.pick(&[rot, Damage::Loss]);
        self.damaged.insert(key.clone());
        if let Some((parent, _)) = key.split_once("/packs/").filter(|_| object.is_lost()) {
            let chunks = format!("{parent}/catalogs/");
            let newest = self.sent.keys().rfind(|key| key.starts_with(&chunks));
            if let Some(chunk) = newest.and_then(|key| self.stored.get_mut(key)) {
                chunk.damage = Some(Damage::Loss);
            }
        }
    }

    /// Whether the simulator ever damaged a pack with this key, relative to its prefix.
    pub(crate) fn was_damaged(&self, key: &str) -> bool {
        self.damaged.iter().any(|damaged| damaged.ends_with(key))
    }

    /// Restores the damaged objects that no node has deleted.
    pub(crate) fn restore(&mut self) {
        for object in self.stored.values_mut().filter(|object| object.damage.is_some()) {
            self.landings += 1;
            object.damage = None;
            object.landing = self.landings;
        }
    }
}

impl Object {
    /// Whether the nodes can't find the object.
    pub(crate) fn is_lost(&self) -> bool {
        self.damage == Some(Damage::Loss)
    }
}

pub(crate) fn is_pack(key: &str) -> bool {
    key.contains("/packs/")
}

pub(crate) fn is_probe(key: &str) -> bool {
    key.contains("/probes/")
}

/// The bytes with a flipped bit. Each fault has its own bit, so that no fault undoes another.
pub(crate) fn flipped(bytes: &Bytes, at: usize, bit: u8) -> Bytes {
    let mut bytes = bytes.to_vec();
    bytes.get_mut(at).into_iter().for_each(|byte| *byte ^= bit);
    bytes.into()
}

const ROT_BIT: u8 = 1;
pub(crate) const WRONG_PUT_BIT: u8 = 2;
pub(crate) const WRONG_READ_BIT: u8 = 4;
