//! Seeded histories with every kind of write. The golden directory holds one, so they must never change.

use blockraft_log::{Anchor, Cause, LogState, LogStore, LogWriteBatch, MemoryDisk};
use blockraft_types::{
    BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, GroupId, HardState, Incarnation, LogIndex, Membership,
    NodeId, PersistBatchNumber, PersistTicket, Position, Term,
};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

pub(super) const BUSY: GroupId = GroupId(7);
pub(super) const IDLE: GroupId = GroupId(300);
pub(super) const BIRTH: Anchor = Anchor { position: Position::ZERO, chain: ChainDigest::from_bytes([7; 16]) };

pub(super) type Content = Vec<(GroupId, LogState, Vec<Entry>)>;

/// Makes one call that changes the log.
pub(super) fn step(log: &mut dyn LogStore, seed: u64, number: usize) -> Result<(), Cause> {
    if let Some(group) = [BUSY, IDLE].get(number) {
        return Ok(log.create_group(*group, BIRTH)?);
    }
    let mut random = SplitMix64::seed_from_u64(seed << 16 | number as u64);
    let state = log.load(BUSY)?.unwrap();
    let last = state.last.position;
    let term = Term(number as u64);
    let bytes = random.next_u32() as usize % 1500;
    let mut batches = match (number, random.next_u32() % 12) {
        (2, _) => vec![batch(IDLE, BIRTH, Term(1), 20)],
        (_, 0) => return Ok(log.reset(BUSY, Anchor { position: Position { term, index: LogIndex(5) }, ..BIRTH })?),
        (_, 1..=3) => return Ok(log.compact(BUSY, last.index.previous()).map(drop)?),
        (_, 4) => vec![batch(BUSY, state.anchor, term, bytes)],
        (_, 5) => vec![batch(BUSY, state.last, term, 9), batch(BUSY, state.last, term, bytes)],
        _ => return Ok(log.persist(vec![batch(BUSY, state.last, last.term, bytes)]).map(drop)?),
    };
    batches[0].hard_state = Some(HardState { term, voted_for: Some(NodeId(2)) });
    log.persist(batches)?;
    Ok(())
}

/// Replaces all entries after `last` with one of each kind.
pub(super) fn batch(group: GroupId, mut last: Anchor, term: Term, bytes: usize) -> LogWriteBatch {
    let mut batch = LogWriteBatch::new(PersistTicket::new(group, PersistBatchNumber(1)));
    batch.truncate_from = Some(last.position.index.next());
    let mut members = Membership::of_voters([(NodeId(2), Incarnation::from_bytes([2; 16]))]);
    members.addresses.insert(NodeId(2), "b:7000".into());
    let kinds = [(EntryKind::Blank, 0), (EntryKind::Membership(members.into()), 0), (EntryKind::Command, bytes)];
    for (kind, bytes) in kinds {
        let position = Position { term, index: last.position.index.next() };
        let body = vec![position.index.0 as u8 | 1; bytes];
        let head = EntryMetadata::chained(last.chain, position, kind, bytes as u32, BodyDigest::of(&body));
        last = Anchor { position, chain: head.chain };
        batch.entries.push(Entry { head, body: body.into() });
    }
    batch
}

/// Appends three entries, of which one has a body of `bytes`.
pub(super) fn append(log: &mut dyn LogStore, group: GroupId, bytes: usize) -> Result<(), Cause> {
    let last = log.load(group)?.unwrap().last;
    Ok(log.persist(vec![batch(group, last, last.position.term, bytes)]).map(drop)?)
}

pub(super) fn content(log: &dyn LogStore) -> Content {
    let group = |group| {
        let state = log.load(group).unwrap().unwrap();
        let entries = log.reader().entries(group, state.anchor.position.index.next(), LogIndex(u64::MAX), u64::MAX);
        (group, state, entries.unwrap())
    };
    log.groups().into_iter().map(group).collect()
}

/// The content of a log in memory after 0 to `steps` steps.
pub(super) fn expected(seed: u64, steps: usize) -> Vec<Content> {
    let mut log = MemoryDisk::new().open();
    let mut contents = vec![content(&log)];
    for number in 0..steps {
        step(&mut log, seed, number).unwrap();
        contents.push(content(&log));
    }
    contents
}
