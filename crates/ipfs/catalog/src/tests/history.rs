//! Random logs to apply, and helpers for them.

use std::collections::BTreeMap;

use blockraft_blocks::{Codec, HashCode, Multihash};
use blockraft_types::{
    BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, GroupId, ImportId, LogIndex, Position, RequestId,
    SessionId, SessionSequenceNumber, Term,
};
use bytes::Bytes;
use proptest::prelude::*;

use super::old_batches;
use crate::callers::clients::Clients;
use crate::catalog::Catalog;
use crate::commands::batch::{self, BatchLimits};
use crate::commands::command::Command;
use crate::commands::dag_command::Request;
use crate::dag::block_refs::SnapshotBlockRefs;
use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::outcomes::applied::{AppliedEntry, ApplyError};
use crate::outcomes::dag_outcome::AnyOutcome;
use crate::outcomes::outcome::{Outcome, RecordedOutcome};
use crate::pins::pin::PinMode;
use crate::storage::row::{BlockRecord, CatalogState};
use crate::transfer::pin_records::PinRecord;
use blockraft_table::memory::MemoryTable;
use blockraft_table::table::Table;

pub(super) const GENESIS: ChainDigest = ChainDigest::from_bytes([7; 16]);
pub(super) const GROUP: GroupId = GroupId(0);

/// Makes the entries of one log, one after the other.
pub(super) struct Log {
    pub(super) position: Position,
    pub(super) chain: ChainDigest,
    pub(super) encode: fn(&[Request]) -> Bytes,
}

impl Log {
    pub(super) fn new() -> Self {
        let encode = |requests: &[Request]| batch::encode(requests.iter().cloned(), BatchLimits::default()).unwrap();
        Self { position: Position { term: Term(1), index: LogIndex::ZERO }, chain: GENESIS, encode }
    }

    /// A log as earlier releases stored it. The golden tables have the chain digests of such logs.
    pub(super) fn with_old_batches() -> Self {
        Self { encode: old_batches::encode, ..Self::new() }
    }

    pub(super) fn entry(&mut self, kind: EntryKind, body: Bytes) -> Entry {
        self.position.index = self.position.index.next();
        let digest = BodyDigest::of(&body);
        let head = EntryMetadata::chained(self.chain, self.position, kind, body.len() as u32, digest);
        self.chain = head.chain;
        Entry { head, body }
    }

    pub(super) fn commands<R: Into<Request>>(&mut self, requests: impl IntoIterator<Item = R>) -> Entry {
        let requests: Vec<Request> = requests.into_iter().map(Into::into).collect();
        self.entry(EntryKind::Command, (self.encode)(&requests))
    }

    pub(super) fn blank(&mut self) -> Entry {
        self.entry(EntryKind::Blank, Bytes::new())
    }
}

impl<T: Table> Catalog<T> {
    pub(super) fn apply_one(&mut self, entry: &Entry) -> Result<AppliedEntry, ApplyError> {
        Ok(self.apply(core::slice::from_ref(entry), |_| None)?.remove(0))
    }
}

pub(super) fn name(block: u64) -> Multihash {
    let hash = if block.is_multiple_of(3) { HashCode::Sha2_512 } else { HashCode::Sha2_256 };
    Multihash::of(hash, &block.to_le_bytes())
}

pub(super) fn put(block: u64) -> Command {
    Command::Put { multihash: name(block), length: 100 + block as u32, inline: None }
}

pub(super) fn put_inline(bytes: &'static [u8]) -> Command {
    let multihash = Multihash::of(HashCode::Blake3, bytes);
    Command::Put { multihash, length: bytes.len() as u32, inline: Some(Bytes::from_static(bytes)) }
}

pub(super) fn delete(block: u64) -> Command {
    Command::Delete { multihash: name(block) }
}

pub(super) fn dag_node(block: u64, codec: Codec) -> DagNodeId {
    DagNodeId { multihash: name(block), codec }
}

/// A command of the session that was opened by the first command of the entry at `opened`.
pub(super) fn in_session(opened: u64, sequence: u64, first_unanswered: u64, command: Command) -> Request {
    let session = SessionId { opened: LogIndex(opened), number: 0 };
    let request_id = RequestId {
        session,
        sequence: SessionSequenceNumber(sequence),
        first_unanswered: SessionSequenceNumber(first_unanswered),
    };
    Request { request_id: Some(request_id), command: command.into() }
}

/// The input of [`history`]: a vector of commands for each entry.
pub(super) fn choices() -> impl Strategy<Value = Vec<Vec<u16>>> {
    prop::collection::vec(prop::collection::vec(any::<u16>(), 0..8), 0..16)
}

/// A log of puts, deletes and no-ops over few blocks, with and without sessions, with Raft's own entries and term
/// changes in between. Sessions repeat request ids, sometimes with another command. Only choices above 255 make
/// imports, links, pins and collect commands.
pub(super) fn history<C: Into<u16> + Copy>(choices: &[Vec<C>]) -> Vec<Entry> {
    let mut log = Log::new();
    let mut sessions: Vec<SessionId> = Vec::new();
    let mut imports: Vec<ImportId> = Vec::new();
    let mut entry = |choices: &Vec<C>| {
        if choices.is_empty() {
            log.position.term = log.position.term.next();
            return log.blank();
        }
        let opened = log.position.index.next();
        let mut opens = Vec::new();
        let request = |(number, &choice): (u32, &C)| {
            let [choice, kind] = choice.into().to_le_bytes();
            let block = u64::from(choice >> 2) % 12;
            let command = match choice % 4 {
                _ if kind % 3 != 0 => {
                    let command = dag_command(&imports, kind / 3, choice, opened);
                    if command == Command::OpenImport {
                        imports.push(ImportId { opened, number });
                    }
                    command
                }
                0 => delete(block),
                1 if choice > 235 => {
                    opens.push(SessionId { opened, number });
                    Command::OpenSession
                }
                1 if choice > 225 => Command::Noop,
                _ => put(block),
            };
            let of_session = choice > 96 && choice < 225 && !sessions.is_empty();
            let request_id = of_session.then(|| RequestId {
                session: sessions[usize::from(choice) % sessions.len()],
                sequence: SessionSequenceNumber(u64::from(choice / 8)),
                first_unanswered: SessionSequenceNumber(u64::from(choice.saturating_sub(100) / 8)),
            });
            Request { request_id, command: command.into() }
        };
        let entry = log.commands((0..).zip(choices).map(request).collect::<Vec<_>>());
        sessions.extend(opens);
        entry
    };
    choices.iter().map(&mut entry).collect()
}

/// A command about `imports`, links or pins, for the entry at `now`.
fn dag_command(imports: &[ImportId], kind: u8, choice: u8, now: LogIndex) -> Command {
    let block = u64::from(choice) % 6;
    let further = u64::from(choice / 6);
    let multihash = name(block);
    let codec = [Codec::DAG_PB, Codec::DAG_PB, Codec::DAG_PB, Codec::RAW, Codec::DAG_CBOR, Codec::CBOR, Codec::JSON];
    let codec = |n: u64| codec.get(n as usize).copied().unwrap_or(Codec::DAG_JSON);
    let root = dag_node(block, codec(further % 8));
    let import = imports.get(imports.len().wrapping_sub(1 + usize::from(choice) % 2)).copied();
    let mode = if further.is_multiple_of(4) { PinMode::Direct } else { PinMode::Recursive };
    match (kind % 16, import) {
        (0..5, _) => {
            let links =
                (0..further % 3).map(|link| dag_node((block + 1 + link * further) % 6, codec((block + link) % 5)));
            Command::Link { parent: root, links: DagLinks::new(links).unwrap() }
        }
        (5..9, _) => Command::Pin { root, mode },
        (9, _) => Command::Unpin { root, mode },
        (10..13, _) => Command::Collect { multihash },
        (13, Some(import)) if choice.is_multiple_of(3) => Command::KeepImport { import },
        (13, Some(import)) => Command::ExpireImport { import, last_kept: LogIndex(now.0.saturating_sub(further % 4)) },
        (14, Some(import)) => Command::EndImport { import },
        (13.., _) if choice.is_multiple_of(2) => Command::OpenImport,
        (13.., _) => Command::Put { multihash, length: 7, inline: None },
    }
}

pub(super) fn open(table: &MemoryTable) -> Catalog<MemoryTable> {
    Catalog::open(table.clone(), GROUP, GENESIS).unwrap()
}

/// The full content of a replica: two replicas with equal images are equal.
pub(super) fn image<T: Table>(catalog: &Catalog<T>) -> Image {
    let mut rows = BTreeMap::<Multihash, BlockRecord>::new();
    let mut after = None;
    loop {
        let page = catalog.reader().list(after, 5).unwrap().value;
        rows.extend(page.rows);
        after = page.next;
        if after.is_none() {
            let clients = Clients { sessions: catalog.sessions().clone(), imports: catalog.imports().clone() };
            let refs_records = rows.keys().filter_map(|name| Some((*name, carried(catalog, name)?))).collect();
            return Image { state: catalog.state(), rows, refs_records, clients, pins: pin_records(catalog) };
        }
    }
}

/// See [`image`].
#[derive(Debug, PartialEq)]
pub(super) struct Image {
    pub(super) state: CatalogState,
    pub(super) rows: BTreeMap<Multihash, BlockRecord>,
    pub(super) refs_records: BTreeMap<Multihash, SnapshotBlockRefs>,
    pub(super) clients: Clients,
    pub(super) pins: Vec<PinRecord>,
}

/// All records of gradual pins, in pages of three.
pub(super) fn pin_records<T: Table>(catalog: &Catalog<T>) -> Vec<PinRecord> {
    let reader = catalog.reader();
    let mut records = Vec::new();
    let mut after = None;
    let Ok(export) = reader.export() else { return records };
    loop {
        let page = export.pins(after.as_deref(), 3).unwrap();
        records.extend(page.records);
        after = page.next;
        if after.is_none() {
            return records;
        }
    }
}

fn carried<T: Table>(catalog: &Catalog<T>, name: &Multihash) -> Option<SnapshotBlockRefs> {
    let reader = catalog.reader();
    let block_refs = reader.block_refs(name).unwrap().value?;
    let links = |&codec| reader.links(&DagNodeId { multihash: *name, codec }).unwrap().value.unwrap();
    let links = block_refs.linked.iter().map(links).collect();
    Some(SnapshotBlockRefs { block_refs, links })
}

pub(super) fn apply_all(catalog: &mut Catalog<MemoryTable>, entries: &[Entry]) -> Vec<AppliedEntry> {
    entries.iter().map(|entry| catalog.apply_one(entry).unwrap()).collect()
}

/// The outcomes of an entry's commands.
pub(super) fn outcomes(applied: &AppliedEntry) -> Vec<Outcome> {
    settled(applied).iter().map(|settled| settled.outcome).collect()
}

/// The outcomes of an entry that has only basic commands.
pub(super) fn settled(applied: &AppliedEntry) -> Vec<RecordedOutcome> {
    let basic = |outcome: &AnyOutcome| match *outcome {
        AnyOutcome::Basic(settled) => settled,
        AnyOutcome::Dag(outcome) => panic!("{outcome:?}"),
    };
    applied.outcomes.iter().map(basic).collect()
}
