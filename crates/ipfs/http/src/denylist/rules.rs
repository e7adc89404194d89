//! A compact table of rules: 24 bytes for a rule without further data.

use blockraft_blocks::Multihash;

/// Rules by hash. Call [`sort`](Self::sort) before the first lookup.
#[derive(Clone, Debug, Default)]
pub(super) struct RuleTable<T>(Vec<(DigestPrefix, RuleNumber, T)>);

/// The position of a rule in its list. Of several matching rules, the highest number wins.
pub(super) type RuleNumber = u32;

/// The start of a digest. With 160 bits, nobody can find other content that matches a rule.
type DigestPrefix = [u8; 20];

impl<T> RuleTable<T> {
    pub(super) fn push(&mut self, hash: &Multihash, number: RuleNumber, data: T) {
        self.0.push((key(hash), number, data));
    }

    pub(super) fn sort(&mut self) {
        self.0.sort_unstable_by_key(|(key, ..)| *key);
    }

    pub(super) fn matching(&self, hash: Multihash) -> impl Iterator<Item = (RuleNumber, &T)> {
        self.with_key(key(&hash))
    }

    /// Pairs each rule of this table with the last identical rule in `other`, if there is one. Skips rules that a later
    /// identical rule overrides.
    pub(super) fn paired_with(&self, other: &Self) -> impl Iterator<Item = (RuleNumber, Option<RuleNumber>)>
    where
        T: PartialEq,
    {
        let effective = self.0.iter().filter(move |(key, number, data)| self.last_equal(*key, data) == Some(*number));
        effective.map(move |(key, number, data)| (*number, other.last_equal(*key, data)))
    }

    fn last_equal(&self, key: DigestPrefix, wanted: &T) -> Option<RuleNumber>
    where
        T: PartialEq,
    {
        self.with_key(key).filter(|(_, data)| *data == wanted).map(|(number, _)| number).max()
    }

    fn with_key(&self, wanted: DigestPrefix) -> impl Iterator<Item = (RuleNumber, &T)> {
        let rules = self.0.iter().skip(self.0.partition_point(|(key, ..)| *key < wanted));
        rules.take_while(move |(key, ..)| *key == wanted).map(|(_, number, data)| (*number, data))
    }
}

fn key(hash: &Multihash) -> DigestPrefix {
    std::array::from_fn(|index| hash.digest().get(index).copied().unwrap_or_default())
}
