//! The blocks, and the files of a store with a write cache.

use core::fmt;

/// The number of a block: 0 or 1.
pub(super) type Block = usize;

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct BlockSet(u8);

impl BlockSet {
    pub(super) const NONE: Self = Self(0);
    pub(super) const FIRST: Self = Self(1);
    pub(super) const SECOND: Self = Self(2);
    pub(super) const BOTH: Self = Self(3);

    pub(super) const fn of(block: Block) -> Self {
        Self(1 << block)
    }

    pub(super) fn matching(mut condition: impl FnMut(Block) -> bool) -> Self {
        Self(u8::from(condition(0)) | u8::from(condition(1)) << 1)
    }

    pub(super) const fn has(self, block: Block) -> bool {
        self.0 & 1 << block != 0
    }

    pub(super) const fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(super) const fn overlaps(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    pub(super) const fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    pub(super) const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub(super) const fn add(&mut self, other: Self) {
        self.0 |= other.0;
    }

    pub(super) const fn remove(&mut self, other: Self) {
        self.0 &= !other.0;
    }

    pub(super) const fn set(&mut self, block: Block, is_present: bool) {
        if is_present { self.add(Self::of(block)) } else { self.remove(Self::of(block)) }
    }

    pub(super) const fn size(self) -> u64 {
        self.0.count_ones() as u64
    }
}

impl Iterator for BlockSet {
    type Item = Block;

    fn next(&mut self) -> Option<Block> {
        if self.is_empty() {
            return None;
        }
        let block = if self.has(0) { 0 } else { 1 };
        self.set(block, false);
        Some(block)
    }
}

impl fmt::Debug for BlockSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", Vec::from_iter(*self))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Content {
    Absent = 1,
    Intact = 2,
    /// The file exists, with wrong bytes.
    Torn = 4,
}

#[derive(Clone, Copy, Hash)]
pub(super) struct File {
    /// What a read finds.
    pub(super) content: Content,
    /// The contents that a power cut may leave, one bit for each.
    outcomes: u8,
    /// What `outcomes` will be once the running flush has ended; 0 without a flush.
    flushed_outcomes: u8,
    /// Whether the file was there before the member, which hasn't listed it since and has no consent to delete it.
    pub(super) is_protected: bool,
    /// Whether the member isn't expected to delete the file although its block isn't listed.
    pub(super) may_stay: bool,
}

impl File {
    pub(super) const ABSENT: Self = Self::flushed(Content::Absent);
    pub(super) const BROUGHT: Self = Self { is_protected: true, may_stay: true, ..Self::flushed(Content::Intact) };

    pub(super) const fn flushed(content: Content) -> Self {
        Self { content, outcomes: content as u8, flushed_outcomes: 0, is_protected: false, may_stay: false }
    }

    /// Whether the file is intact, and stays so after a power cut.
    pub(super) const fn is_durable(self) -> bool {
        self.outcomes == Content::Intact as u8
    }

    pub(super) fn outcomes(self) -> impl Iterator<Item = Content> {
        [Content::Absent, Content::Intact, Content::Torn].into_iter().filter(move |it| self.outcomes & *it as u8 != 0)
    }

    /// Until the next flush, a power cut may keep, lose or tear the file.
    pub(super) const fn write(&mut self, content: Content) {
        self.change(content, Content::Absent as u8 | Content::Torn as u8 | content as u8);
    }

    /// Until the next flush, a power cut may bring the file back.
    pub(super) const fn delete(&mut self) {
        self.change(Content::Absent, Content::Absent as u8);
    }

    const fn change(&mut self, content: Content, outcomes: u8) {
        self.content = content;
        self.outcomes |= outcomes;
        if self.flushed_outcomes != 0 {
            self.flushed_outcomes |= outcomes;
        }
    }

    /// Changes the file on the disk itself.
    pub(super) const fn replace(&mut self, content: Content) {
        self.content = content;
        self.outcomes = content as u8;
        if self.flushed_outcomes != 0 {
            self.flushed_outcomes = content as u8;
        }
    }

    pub(super) const fn begin_flush(&mut self) {
        self.flushed_outcomes = self.content as u8;
    }

    pub(super) const fn end_flush(&mut self, has_succeeded: bool) {
        if has_succeeded {
            self.outcomes = self.flushed_outcomes;
        }
        self.flushed_outcomes = 0;
    }
}

/// The volume, or the directory on which it is mounted.
#[derive(Clone, Copy, Hash)]
pub(super) struct Volume {
    pub(super) files: [File; 2],
    /// The number of the claim that has written the label.
    pub(super) label: Option<u64>,
}
