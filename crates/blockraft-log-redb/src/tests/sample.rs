//! A fixed history with every kind of write and of entry.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::Path;

use blockraft_log::{Anchor, Batch, Cause, LogState, LogStore, MemoryDisk};
use blockraft_types::{
    BodyDigest, ChainDigest, Entry, EntryHead, EntryKind, GroupId, HardState, Incarnation, LogIndex, Membership,
    NodeId, PersistNumber, PersistTicket, Position, Term,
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
pub(super) fn batch(mut last: Anchor, term: u64, bytes: usize) -> Batch {
    let mut batch = Batch::new(PersistTicket::new(GROUP, PersistNumber(term)));
    batch.hard_state = Some(HardState { term: Term(term), voted_for: Some(NodeId(2)) });
    batch.truncate_from = Some(last.position.index.next());
    let mut members = Membership::of_voters([(NodeId(2), Incarnation::from_bytes([2; 16]))]);
    members.addresses.insert(NodeId(2), "b:7000".into());
    for (kind, bytes) in
        [(EntryKind::Blank, 0), (EntryKind::Membership(members.into()), 0), (EntryKind::Command, bytes)]
    {
        let (position, body) =
            (Position { term: Term(term), index: last.position.index.next() }, vec![term as u8; bytes]);
        let head = EntryHead::chained(last.chain, position, kind, bytes as u32, BodyDigest::of(&body));
        last = Anchor { position, chain: head.chain };
        batch.entries.push(Entry { head, body: body.into() });
    }
    batch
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

pub(super) fn files(directory: &Path) -> BTreeMap<OsString, Vec<u8>> {
    let entries = fs::read_dir(directory).unwrap().map(Result::unwrap).filter(|entry| entry.path().is_file());
    entries.map(|entry| (entry.file_name(), fs::read(entry.path()).unwrap())).collect()
}

pub(super) fn copy(directory: impl AsRef<Path>) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    files(directory.as_ref()).iter().for_each(|(name, bytes)| fs::write(copy.path().join(name), bytes).unwrap());
    copy
}
