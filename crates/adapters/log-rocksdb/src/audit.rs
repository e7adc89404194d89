//! Reads and verifies a whole database.

use std::collections::BTreeMap;

use blockraft_log::{Cause, InvalidLogChange, LogState};
use blockraft_types::{GroupId, LogIndex};
use rocksdb::{DB, IteratorMode};

use crate::key::{self, ParsedKey};
use crate::record::{GroupRecord, RecordDamage, decode_entry};

/// Why a database isn't a valid log.
#[derive(Debug)]
pub(crate) enum LogAuditError {
    /// A log entry or a group's metadata record is corrupt.
    Damaged { group: GroupId, index: LogIndex, what: &'static str },
    /// The database has a key that isn't part of a log.
    ForeignKey,
    /// The database can't be read.
    Failed(Cause),
}

/// The state of each group, after reading and verifying all entries and their digest chain.
pub(crate) fn audit(db: &DB) -> Result<BTreeMap<GroupId, LogState>, LogAuditError> {
    let records = records(db)?;
    let mut states: BTreeMap<GroupId, LogState> = BTreeMap::new();
    for (group, record) in &records {
        states.insert(*group, LogState::empty(record.hard_state, record.anchor));
    }
    // Entry keys sort before the keys of group records, so the scan can stop at the first group record.
    for item in db.iterator(IteratorMode::Start) {
        let (key, value) = item.map_err(failed)?;
        let (group, index) = match key::parse(&key) {
            Some(ParsedKey::Entry(group, index)) => (group, index),
            Some(ParsedKey::Group(_)) => break,
            None => return Err(LogAuditError::ForeignKey),
        };
        let damaged = |what| LogAuditError::Damaged { group, index, what };
        let state = states.get_mut(&group).ok_or_else(|| damaged("the entry's group has no metadata record"))?;
        let entry = decode_entry(group, index, &value).map_err(|RecordDamage(what)| damaged(what))?;
        state.append(&entry).map_err(|invalid_change| damaged(what_breaks(&invalid_change)))?;
    }
    for (group, record) in records {
        let state = states.get(&group);
        if let Some(state) = state.filter(|state| state.last != record.last) {
            let index = state.last.position.index.min(record.last.position.index).next();
            let what = "the group's record and its last entry disagree";
            return Err(LogAuditError::Damaged { group, index, what });
        }
    }
    Ok(states)
}

/// Reads the metadata records of all groups, but no entries. That is enough to check that two opens of a database see
/// the same state.
pub(crate) fn records(db: &DB) -> Result<BTreeMap<GroupId, GroupRecord>, LogAuditError> {
    let mut records = BTreeMap::new();
    let first = key::group(GroupId(0));
    for item in db.iterator(IteratorMode::From(&first, rocksdb::Direction::Forward)) {
        let (key, value) = item.map_err(failed)?;
        let Some(ParsedKey::Group(group)) = key::parse(&key) else { return Err(LogAuditError::ForeignKey) };
        let record = GroupRecord::decode(group, &value);
        let damaged = |RecordDamage(what)| LogAuditError::Damaged { group, index: LogIndex::ZERO, what };
        records.insert(group, record.map_err(damaged)?);
    }
    Ok(records)
}

fn failed(error: rocksdb::Error) -> LogAuditError {
    LogAuditError::Failed(error.into())
}

fn what_breaks(invalid_change: &InvalidLogChange) -> &'static str {
    match invalid_change {
        InvalidLogChange::OutOfOrder { .. } => "the entry doesn't follow the previous one",
        InvalidLogChange::BreaksChain { .. } => "the entry breaks the digest chain",
        _ => "the stored entry differs from the one that was written",
    }
}
