//! A fixed history with every kind of write and of entry.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::Path;

use blockraft_log::{Anchor, Cause, LogState, LogStore, LogWriteBatch, MemoryDisk};
use blockraft_types::{
    BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, GroupId, HardState, Incarnation, LogIndex, Membership,
    NodeId, PersistBatchNumber, PersistTicket, Position, Term,
};
use tempfile::TempDir;

pub(super) const GROUP: GroupId = GroupId(7);
pub(super) const STEPS: u64 = 8;

/// Makes one transaction. The golden directory holds the result of all steps, so they must never change.
pub(super) fn step(log: &mut dyn LogStore, step: u64) -> Result<(), Cause> {
    let anchor = Anchor {
        position: Position { term: Term(step), index: LogIndex(step) },
        chain: ChainDigest::from_bytes([7; 16]),
    };
    match step {
        0 => log.create_group(GROUP, anchor)?,
        2 => log.reset(GROUP, anchor)?,
        5 => drop(log.compact(GROUP, LogIndex(3))?),
        _ => {
            let state = log.load(GROUP)?.unwrap();
            log.persist(vec![batch(if step == 4 { state.anchor } else { state.last }, step, 1500)])?;
        }
    }
    Ok(())
}

/// Replaces all entries after `last` by three new ones.
pub(super) fn batch(mut last: Anchor, term: u64, bytes: usize) -> LogWriteBatch {
    let mut batch = LogWriteBatch::new(PersistTicket::new(GROUP, PersistBatchNumber(term)));
    batch.hard_state = Some(HardState { term: Term(term), voted_for: Some(NodeId(2)) });
    batch.truncate_from = Some(last.position.index.next());
    let mut members = Membership::of_voters([(NodeId(2), Incarnation::from_bytes([2; 16]))]);
    members.addresses.insert(NodeId(2), "b:7000".into());
    for (kind, bytes) in
        [(EntryKind::Blank, 0), (EntryKind::Membership(members.into()), 0), (EntryKind::Command, bytes)]
    {
        let position = Position { term: Term(term), index: last.position.index.next() };
        let body = vec![term as u8; bytes];
        let head = EntryMetadata::chained(last.chain, position, kind, bytes as u32, BodyDigest::of(&body));
        last = Anchor { position, chain: head.chain };
        batch.entries.push(Entry { head, body: body.into() });
    }
    batch
}

/// Continues the history of [`step`] with entries that have pieces. The golden directory of format 2 holds the result.
pub(super) fn large_step(log: &mut dyn LogStore, step: u64) -> Result<(), Cause> {
    let state = log.load(GROUP)?.unwrap();
    match step {
        1 => log.reset(GROUP, state.last)?,
        4 => drop(log.compact(GROUP, state.anchor.position.index.next())?),
        _ => {
            let last = if step == 3 { state.anchor } else { state.last };
            let lengths = if step == 2 { [9000, 100, 33_000] } else { [4156, 21_000, 4156] };
            log.persist(vec![commands(last, STEPS + step, &lengths)])?;
        }
    }
    Ok(())
}

pub(super) const LARGE_STEPS: u64 = 6;

pub(super) fn after_large<L: LogStore>(steps: u64, log: L) -> L {
    let mut log = after(STEPS, log);
    (0..steps).for_each(|number| large_step(&mut log, number).unwrap());
    log
}

pub(super) fn expected_large(steps: u64) -> Option<(LogState, Vec<Entry>)> {
    content(&after_large(steps, MemoryDisk::new().open())).unwrap()
}

/// Replaces all entries after `last` by commands of the given lengths, whose pieces differ from each other.
pub(super) fn commands(mut last: Anchor, term: u64, lengths: &[usize]) -> LogWriteBatch {
    let mut batch = LogWriteBatch::new(PersistTicket::new(GROUP, PersistBatchNumber(term)));
    batch.hard_state = Some(HardState { term: Term(term), voted_for: Some(NodeId(2)) });
    batch.truncate_from = Some(last.position.index.next());
    for bytes in lengths {
        let position = Position { term: Term(term), index: last.position.index.next() };
        let pattern: Vec<u8> = (0..251).map(|byte| byte ^ position.index.0 as u8).collect();
        let mut body = pattern.repeat(bytes / 251 + 1);
        body.truncate(*bytes);
        let head =
            EntryMetadata::chained(last.chain, position, EntryKind::Command, *bytes as u32, BodyDigest::of(&body));
        last = Anchor { position, chain: head.chain };
        batch.entries.push(Entry { head, body: body.into() });
    }
    batch
}

/// Appends commands in one transaction, as a member does: without a truncation or a new vote.
pub(super) fn append(log: &mut dyn LogStore, lengths: &[usize]) {
    let state = log.load(GROUP).unwrap().unwrap();
    let mut batch = commands(state.last, state.hard_state.term.0.max(1), lengths);
    batch.truncate_from = None;
    log.persist(vec![batch]).unwrap();
}

pub(super) fn after<L: LogStore>(steps: u64, mut log: L) -> L {
    (0..steps).for_each(|number| step(&mut log, number).unwrap());
    log
}

pub(super) fn expected(steps: u64) -> Option<(LogState, Vec<Entry>)> {
    content(&after(steps, MemoryDisk::new().open())).unwrap()
}

pub(super) fn content(log: &dyn LogStore) -> Result<Option<(LogState, Vec<Entry>)>, Cause> {
    let Some(state) = log.load(GROUP)? else { return Ok(None) };
    let entries = log.reader().entries(GROUP, state.anchor.position.index.next(), LogIndex(u64::MAX), u64::MAX)?;
    Ok(Some((state, entries)))
}

/// The files, without the lock file of Windows.
pub(super) fn files(directory: &Path) -> BTreeMap<OsString, Vec<u8>> {
    let entries = fs::read_dir(directory).unwrap().map(Result::unwrap).filter(|entry| entry.path().is_file());
    let entries = entries.filter(|entry| entry.file_name() != "log.lock");
    entries.map(|entry| (entry.file_name(), fs::read(entry.path()).unwrap())).collect()
}

pub(super) fn copy(directory: impl AsRef<Path>) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    files(directory.as_ref()).iter().for_each(|(name, bytes)| fs::write(copy.path().join(name), bytes).unwrap());
    copy
}
