//! Random kills of a process that applies entries and installs snapshots.
//!
//! After each kill the catalog must equal a replay of the log up to some entry, and no flush and no installation may be
//! lost. The child is this test binary, started again.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command as Process, Stdio};

use blockraft_blocks::{Codec, HashCode, Multihash};
use blockraft_catalog::{
    BatchLimits, Catalog, CatalogState, Command, DagLinks, DagNodeId, MemoryTable, OpenImports, PinMode, Request,
    Sessions, SnapshotExportRow, SnapshotImporter, Table, batch,
};
use blockraft_table::table::{Change, FlushError, View, WriteBatch, WriteError};
use blockraft_test_inputs::rounds;
use blockraft_types::{
    BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, GroupId, ImportId, LogIndex, Position, RequestId,
    SessionId, SessionSequenceNumber, Term,
};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

use crate::{RocksTable, RocksTableOptions};

/// Small, so that RocksDB writes memtables out on its own between the flushes.
const OPTIONS: RocksTableOptions = RocksTableOptions { memtable_bytes: 64 << 10, cache_bytes: 1 << 20 };

const GENESIS: ChainDigest = ChainDigest::from_bytes([7; 16]);
const GROUP: GroupId = GroupId(0);
const ENTRIES: u64 = 100_000;
/// The number of entries between two new sessions.
const SESSION_EVERY: u64 = 50;
const DIR: &str = "BLOCKRAFT_CATALOG_CRASH_FOLDER";
const CONDUCT: &str = "BLOCKRAFT_CATALOG_CRASH_CONDUCT";

/// The behaviour of the child's table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Conduct {
    Honest,
    /// A negative control: flushes report success without any effect.
    FlushesNothing,
    /// Another negative control: a snapshot overwrites the rows of the state instead of using the other slot.
    MixesSlots,
}

/// The table on disk, with a behaviour.
#[derive(Debug)]
struct Disk {
    table: RocksTable,
    conduct: Conduct,
}

impl Table for Disk {
    fn view(&self) -> Box<dyn View + '_> {
        self.table.view()
    }

    fn write(&self, mut batch: WriteBatch) -> Result<(), WriteError> {
        if self.conduct == Conduct::MixesSlots {
            for change in &mut batch.changes {
                match change {
                    Change::Set { key, .. } | Change::Remove { key } => into_first_slot(key),
                    // Unchanged: the end of a range is the first key after the slot.
                    Change::RemoveRange { .. } => {}
                }
            }
        }
        self.table.write(batch)
    }

    fn flush(&self) -> Result<(), FlushError> {
        if self.conduct == Conduct::FlushesNothing { Ok(()) } else { self.table.flush() }
    }
}

/// Moves a row's key to the first slot: the letter of the kind follows the four bytes of the group.
fn into_first_slot(key: &mut [u8]) {
    if let Some(kind) = key.get_mut(4).filter(|kind| **kind == b'R') {
        *kind = b'r';
    }
}

/// The log, the same in every process: entry after entry.
struct Log {
    position: Position,
    chain: ChainDigest,
}

impl Log {
    fn new() -> Self {
        Self { position: Position { term: Term(1), index: LogIndex::ZERO }, chain: GENESIS }
    }

    fn next(&mut self) -> Entry {
        self.position.index = self.position.index.next();
        let number = self.position.index.0;
        let requests = (0..pseudo_random(number, 0) % 5).map(|command| {
            let choice = pseudo_random(number, 1 + command);
            let multihash = named(choice % 500);
            let dag_node = |block: u64| DagNodeId { multihash: named(block), codec: Codec::DAG_CBOR };
            let root = dag_node(choice % 500);
            let mode = if choice.is_multiple_of(5) { PinMode::Direct } else { PinMode::Recursive };
            let command = match choice % 11 {
                0 | 1 => Command::Delete { multihash },
                2 => Command::Collect { multihash },
                3 | 4 => {
                    let links = (0..choice % 3).map(|link| dag_node((choice + link * 7) % 500));
                    Command::Link { parent: root, links: DagLinks::new(links).unwrap() }
                }
                5 => Command::Pin { root, mode },
                6 if choice.is_multiple_of(4) => Command::Unpin { root, mode },
                6 if number.is_multiple_of(40) => Command::OpenImport,
                6 => Command::EndImport {
                    import: ImportId { opened: LogIndex(number / 40 * 40), number: command as u32 },
                },
                _ => Command::Put { multihash, length: (choice % 1000) as u32, inline: None },
            };
            Request {
                request_id: choice.is_multiple_of(2).then(|| request_id(number, choice)),
                command: command.into(),
            }
        });
        let opens = number.is_multiple_of(SESSION_EVERY).then(|| Command::OpenSession.into());
        let body = batch::encode(opens.into_iter().chain(requests), BatchLimits::default()).unwrap();
        let digest = BodyDigest::of(&body);
        let head = EntryMetadata::chained(self.chain, self.position, EntryKind::Command, body.len() as u32, digest);
        self.chain = head.chain;
        Entry { head, body }
    }

    fn up_to(&mut self, index: LogIndex) -> Vec<Entry> {
        let missing = index.since(self.position.index);
        (0..missing).map(|_| self.next()).collect()
    }
}

fn named(block: u64) -> Multihash {
    Multihash::of(HashCode::Blake3, &block.to_le_bytes())
}

/// A request id for the entry `number`, in one of the latest sessions. Several commands often share a request id.
fn request_id(number: u64, choice: u64) -> RequestId {
    let opened = LogIndex((number / SESSION_EVERY - choice % 3 % (number / SESSION_EVERY + 1)) * SESSION_EVERY);
    let sequence = number % SESSION_EVERY;
    let first_unanswered = SessionSequenceNumber(sequence.saturating_sub(choice % 20));
    RequestId { session: SessionId { opened, number: 0 }, sequence: SessionSequenceNumber(sequence), first_unanswered }
}

#[test]
fn a_killed_catalog_is_a_replay_of_the_log_up_to_the_position_that_it_names() {
    let rounds = rounds(6, 20);
    let temp_dir = formatted();
    let mut log = Log::new();
    let mut replay = Catalog::open(MemoryTable::new(), GROUP, GENESIS).unwrap();
    let mut between_flushes = 0;
    let mut installations = 0;
    let mut installed_last = 0;
    for round in 0..rounds {
        let heard = live_and_die(&catalog_dir(&temp_dir), Conduct::Honest, round);
        let killed = reopen(&catalog_dir(&temp_dir), Conduct::Honest);
        let position = killed.state().position;
        let durable = heard.durable;
        assert!(durable <= position.index, "round {round}: entry {durable} was durable, and {position} is left");
        between_flushes += u64::from(durable < position.index);
        installations += heard.installations;
        installed_last += u64::from(killed.is_installed());
        assert!(replay.state().position <= position, "round {round}: what was on disk once is gone");
        let before = image(&killed);
        if replay.state().position < position {
            assert_ne!(image(&replay), before, "round {round}: a replay that ends earlier must not pass");
        }
        replay.apply(&log.up_to(position.index), |_| None).unwrap();
        assert_eq!(before, image(&replay), "round {round}");
    }
    assert!(replay.state().position.index.0 > 0, "no child came to apply anything");
    assert!(rounds < 20 || installations > 0, "no child came to install a snapshot");
    println!(
        "{rounds} kills up to entry {}; {between_flushes} of them between two flushes; {installations} snapshots \
         installed, {installed_last} times just before the kill",
        replay.state().position
    );
}

#[test]
fn a_table_that_flushes_nothing_is_found() {
    let temp_dir = formatted();
    let lost = (0..50).any(|round| {
        let heard = live_and_die(&catalog_dir(&temp_dir), Conduct::FlushesNothing, round);
        reopen(&catalog_dir(&temp_dir), Conduct::Honest).state().position.index < heard.durable
    });
    assert!(lost, "50 kills lost nothing that was never flushed: the kill finds nothing");
}

#[test]
fn a_snapshot_that_is_put_together_in_place_of_the_state_is_found() {
    let temp_dir = formatted();
    let mixed = (0..50).any(|round| {
        live_and_die(&catalog_dir(&temp_dir), Conduct::MixesSlots, round);
        let killed = reopen(&catalog_dir(&temp_dir), Conduct::Honest);
        let mut replay = Catalog::open(MemoryTable::new(), GROUP, GENESIS).unwrap();
        replay.apply(&Log::new().up_to(killed.state().position.index), |_| None).unwrap();
        image(&killed) != image(&replay)
    });
    assert!(mixed, "50 kills found no mixture of a state and a snapshot");
}

/// The child process of the tests above.
#[test]
fn a_child_that_is_not_told_to_apply_does_nothing() {
    let Some(dir) = std::env::var_os(DIR) else {
        return;
    };
    let conduct = match std::env::var(CONDUCT).as_deref() {
        Ok("flushes nothing") => Conduct::FlushesNothing,
        Ok("mixes slots") => Conduct::MixesSlots,
        _ => Conduct::Honest,
    };
    let mut child = Child::beginning(Path::new(&dir), conduct);
    while child.log.position.index.0 < ENTRIES {
        match pseudo_random(child.log.position.index.0, 8) % 40 {
            0 => child.flush(),
            1 => child.take_snapshot(),
            _ => child.apply_some(),
        }
    }
}

/// The state of a child: the catalog on disk, and a catalog in memory as the source of snapshots.
struct Child {
    catalog: Catalog<Disk>,
    importer: SnapshotImporter<Disk>,
    other: Catalog<MemoryTable>,
    log: Log,
}

impl Child {
    fn beginning(dir: &Path, conduct: Conduct) -> Self {
        let catalog = reopen(dir, conduct);
        let importer = catalog.importer();
        let mut other = Catalog::open(MemoryTable::new(), GROUP, GENESIS).unwrap();
        let mut log = Log::new();
        other.apply(&log.up_to(catalog.state().position.index), |_| None).unwrap();
        Self { catalog, importer, other, log }
    }

    fn apply_some(&mut self) {
        let number = self.log.position.index.0;
        let some: Vec<Entry> = (0..=pseudo_random(number, 7) % 8).map(|_| self.log.next()).collect();
        self.other.apply(&some, |_| None).unwrap();
        self.catalog.apply(&some, |_| None).unwrap();
        say("applied", self.catalog.state().position.index);
    }

    fn flush(&mut self) {
        let flushed = self.catalog.flusher().flush().unwrap();
        say("flushed", flushed.index);
        // Apply entries now: the next action depends on the position, so the child would otherwise flush for ever.
        self.apply_some();
    }

    /// Applies entries to the source first, then transfers its state while earlier entries are still applied here. Some
    /// snapshots aren't installed.
    fn take_snapshot(&mut self) {
        let number = self.log.position.index.0;
        let some: Vec<Entry> = (0..20 + pseudo_random(number, 10) % 60).map(|_| self.log.next()).collect();
        self.other.apply(&some, |_| None).unwrap();
        let reader = self.other.reader();
        let export = reader.export().unwrap();
        let mut after = None;
        let mut meanwhile = some.iter();
        self.importer.restart();
        loop {
            let page = export.rows(after, ROWS).unwrap();
            let is_last = page.next.is_none();
            self.importer.put(&page.rows, is_last).unwrap();
            say("imported", self.log.position.index);
            after = page.next;
            let before_it: Vec<Entry> = meanwhile.by_ref().take(2).cloned().collect();
            if !meanwhile.as_slice().is_empty() {
                self.catalog.apply(&before_it, |_| None).unwrap();
            }
            if pseudo_random(number, 11).is_multiple_of(3) {
                say("flushed", self.catalog.flusher().flush().unwrap().index);
            }
            if is_last {
                break;
            }
        }
        if pseudo_random(number, 12).is_multiple_of(4) {
            // The log arrives instead of the snapshot.
            self.catalog.apply(&self.rest_of(&some), |_| None).unwrap();
            return;
        }
        self.importer.put_clients(&export.clients().unwrap()).unwrap();
        self.importer.seal(export.manifest()).unwrap();
        say("sealed", self.log.position.index);
        let state = export.manifest().state;
        self.catalog.install(state.position, state.chain).unwrap();
        say("installed", state.position.index);
        if pseudo_random(number, 13).is_multiple_of(2) {
            self.importer.clear().unwrap();
        }
    }

    fn rest_of(&self, entries: &[Entry]) -> Vec<Entry> {
        let applied = self.catalog.state().position.index;
        entries.iter().filter(|entry| applied < entry.head.position.index).cloned().collect()
    }
}

/// The rows per page: a snapshot has about ten pages.
const ROWS: usize = 40;

fn say(word: &str, index: LogIndex) {
    let mut out = std::io::stdout();
    writeln!(out, "{word} {index}").unwrap();
    out.flush().unwrap();
}

/// The messages of a child before the kill.
struct Heard {
    /// The last entry that the child reported as durable.
    durable: LogIndex,
    installations: u64,
}

/// Starts a child and kills it after a random number of messages.
fn live_and_die(dir: &Path, conduct: Conduct, round: u64) -> Heard {
    let name = match conduct {
        Conduct::Honest => "honest",
        Conduct::FlushesNothing => "flushes nothing",
        Conduct::MixesSlots => "mixes slots",
    };
    let mut child = Process::new(std::env::current_exe().unwrap())
        .args(["--exact", "tests::crash::a_child_that_is_not_told_to_apply_does_nothing", "--nocapture"])
        .env(DIR, dir)
        .env(CONDUCT, name)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut heard: Vec<String> =
        lines.by_ref().take(4 + pseudo_random(round, 9) as usize % 200).map(Result::unwrap).collect();
    child.kill().unwrap();
    child.wait().unwrap();
    // The pipe still holds the last messages of the child; the very last line may be torn.
    let rest: Vec<String> = lines.map_while(Result::ok).collect();
    heard.extend_from_slice(&rest[..rest.len().saturating_sub(1)]);
    let said = |word: &'static str| heard.iter().filter_map(move |line| line.strip_prefix(word)?.trim().parse().ok());
    let durable = said("flushed").chain(said("installed")).max().unwrap_or(0);
    Heard { durable: LogIndex(durable), installations: said("installed").count() as u64 }
}

/// The full content of a catalog, as a snapshot represents it.
fn image<T: Table>(catalog: &Catalog<T>) -> (CatalogState, Vec<SnapshotExportRow>, Sessions, OpenImports) {
    let reader = catalog.reader();
    let page = reader.list(None, 1000).unwrap().value;
    assert_eq!(page.next, None, "500 blocks fit on a page");
    // Before the first entry, an export fails.
    let rows = if page.rows.is_empty() { Vec::new() } else { reader.export().unwrap().rows(None, 1000).unwrap().rows };
    (catalog.state(), rows, catalog.sessions().clone(), catalog.imports().clone())
}

fn formatted() -> tempfile::TempDir {
    let temp_dir = tempfile::tempdir().unwrap();
    drop(RocksTable::create(&catalog_dir(&temp_dir), &OPTIONS).unwrap());
    temp_dir
}

fn catalog_dir(temp_dir: &tempfile::TempDir) -> PathBuf {
    temp_dir.path().join("catalog")
}

fn reopen(dir: &Path, conduct: Conduct) -> Catalog<Disk> {
    let table = RocksTable::open(dir, &OPTIONS).unwrap();
    Catalog::open(Disk { table, conduct }, GROUP, GENESIS).unwrap()
}

/// A pseudorandom number that depends only on `a` and `b`.
fn pseudo_random(a: u64, b: u64) -> u64 {
    let first = |seed| SplitMix64::seed_from_u64(seed).next_u64();
    first(first(a) ^ b)
}
