//! Reads one group's log from a damaged database, and chooses the entries to salvage.

use blockraft_log::{Anchor, Cause, LogState};
use blockraft_types::{Entry, GroupId, HardState, LogIndex};
use rocksdb::{DB, Direction, ErrorKind, IteratorMode};

use crate::key::{self, ParsedKey};
use crate::record::{GroupRecord, decode_entry};

/// Reads a group's log from a damaged database. A corrupt value is treated as missing; any other failure is an error.
#[derive(Clone, Copy)]
pub(crate) struct DamagedLog<'a> {
    /// The damaged log's database; `None` if it is too damaged to open.
    pub(crate) db: Option<&'a DB>,
    pub(crate) group: GroupId,
}

/// A range of intact entries, after `anchor` and up to `last`, that form an unbroken digest chain. It is empty if the
/// two are equal.
#[derive(Clone, Copy)]
pub(crate) struct IntactEntryRange {
    pub(crate) anchor: Anchor,
    pub(crate) last: Anchor,
}

impl DamagedLog<'_> {
    pub(crate) fn record(self) -> Result<Option<GroupRecord>, Cause> {
        Ok(self.value(&key::group(self.group))?.and_then(|value| GroupRecord::decode(self.group, &value).ok()))
    }

    pub(crate) fn entry(self, index: LogIndex) -> Result<Option<Entry>, Cause> {
        Ok(self.value(&key::entry(self.group, index))?.and_then(|value| decode_entry(self.group, index, &value).ok()))
    }

    /// Chooses the entries to salvage. `recorded` is the position after which the log starts according to the group's
    /// record, and `applied` is the last applied entry. Returns `None` if both are unknown.
    ///
    /// A log can't have gaps, so only one run of consecutive entries can be saved: the run around `applied`, or else
    /// the first. Applied entries are saved too, since their bodies may hold the only copy of some data.
    pub(crate) fn best_run(
        self,
        recorded: Option<Anchor>,
        applied: Option<Anchor>,
    ) -> Result<Option<IntactEntryRange>, Cause> {
        let Some(applied) = applied else { return recorded.map(|anchor| self.run_after(anchor)).transpose() };
        let beginning = match recorded {
            Some(anchor) => anchor,
            None => self.first()?.filter(|first| first.position.index < applied.position.index).unwrap_or(applied),
        };
        let first = self.run_after(beginning)?;
        if applied.position.index <= first.last.position.index {
            return Ok(Some(first));
        }
        let around = self.run_after(self.earliest_leading_to(applied)?)?;
        Ok(Some(if around.anchor == around.last { first } else { around }))
    }

    fn run_after(self, anchor: Anchor) -> Result<IntactEntryRange, Cause> {
        let mut intact = LogState::empty(HardState::default(), anchor);
        while let Some(entry) = self.entry(intact.last.position.index.next())? {
            if intact.append(&entry).is_err() {
                break;
            }
        }
        Ok(IntactEntryRange { anchor, last: intact.last })
    }

    /// The earliest entry from which the digest chain leads to `end` without a gap.
    fn earliest_leading_to(self, end: Anchor) -> Result<Anchor, Cause> {
        let found = self.entry(end.position.index)?.filter(|entry| anchor_of(entry) == end);
        let Some(mut earliest) = found else { return Ok(end) };
        while let Some(before) = self.entry(earliest.head.position.index.previous())? {
            if LogState::empty(HardState::default(), anchor_of(&before)).append(&earliest).is_err() {
                break;
            }
            earliest = before;
        }
        Ok(anchor_of(&earliest))
    }

    /// Returns the position and chain digest of the group's first stored entry, if that entry is intact.
    fn first(self) -> Result<Option<Anchor>, Cause> {
        let Some(db) = self.db else { return Ok(None) };
        let start = key::entry(self.group, LogIndex::ZERO);
        let found = db.iterator(IteratorMode::From(&start, Direction::Forward)).next().transpose();
        match unless_damaged(found)?.flatten().and_then(|(found, _)| key::parse(&found)) {
            Some(ParsedKey::Entry(group, index)) if group == self.group => {
                Ok(self.entry(index)?.as_ref().map(anchor_of))
            }
            Some(ParsedKey::Entry(..) | ParsedKey::Group(_)) | None => Ok(None),
        }
    }

    fn value(self, key: &[u8]) -> Result<Option<Vec<u8>>, Cause> {
        let Some(db) = self.db else { return Ok(None) };
        Ok(unless_damaged(db.get(key))?.flatten())
    }
}

/// Converts a RocksDB corruption error to `None`, and passes on other results.
pub(crate) fn unless_damaged<T>(read: Result<T, rocksdb::Error>) -> Result<Option<T>, Cause> {
    match read {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == ErrorKind::Corruption => Ok(None),
        Err(error) => Err(error.into()),
    }
}

const fn anchor_of(entry: &Entry) -> Anchor {
    Anchor { position: entry.head.position, chain: entry.head.chain }
}
