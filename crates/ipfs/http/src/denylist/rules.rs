//! A compact table of rules: 24 bytes for a rule without further data.

use blockraft_blocks::Multihash;

/// Rules by hash. Call [`sort`](Self::sort) before the first lookup.
#[derive(Clone, Debug, Default)]
pub(super) struct Rules<T>(Vec<(Key, Number, T)>);

/// The number of a rule in its list. Of several matching rules, the highest number wins.
pub(super) type Number = u32;

/// The start of a digest. With 160 bits, nobody can find other content that matches a rule.
type Key = [u8; 20];

impl<T> Rules<T> {
    pub(super) fn push(&mut self, hash: &Multihash, number: Number, data: T) {
        self.0.push((key(hash), number, data));
    }

    pub(super) fn sort(&mut self) {
        self.0.sort_unstable_by_key(|(key, ..)| *key);
    }

    pub(super) fn matching(&self, hash: Multihash) -> impl Iterator<Item = (Number, &T)> {
        self.with_key(key(&hash))
    }

    /// Each rule that no equal rule overrides, with the last equal rule of `other`.
    pub(super) fn paired_with(&self, other: &Self) -> impl Iterator<Item = (Number, Option<Number>)>
    where
        T: PartialEq,
    {
        let effective = self.0.iter().filter(move |(key, number, data)| self.last_equal(*key, data) == Some(*number));
        effective.map(move |(key, number, data)| (*number, other.last_equal(*key, data)))
    }

    fn last_equal(&self, key: Key, wanted: &T) -> Option<Number>
    where
        T: PartialEq,
    {
        self.with_key(key).filter(|(_, data)| *data == wanted).map(|(number, _)| number).max()
    }

    fn with_key(&self, wanted: Key) -> impl Iterator<Item = (Number, &T)> {
        let rules = self.0.iter().skip(self.0.partition_point(|(key, ..)| *key < wanted));
        rules.take_while(move |(key, ..)| *key == wanted).map(|(_, number, data)| (*number, data))
    }
}

fn key(hash: &Multihash) -> Key {
    std::array::from_fn(|place| hash.digest().get(place).copied().unwrap_or_default())
}
