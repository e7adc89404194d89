//! The table reads for the pin of a sharded directory of small files, and the state that the pin produces.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use blockraft_blocks::{Codec, HashCode, Multihash};
use blockraft_table::memory::MemoryTable;
use blockraft_table::table::{KeyRange, Table};

use super::golden::hex;
use super::gradual::{dag, leaf, link, node, pin_id, settle};
use super::gradual_costs::Counted;
use super::history::{GENESIS, GROUP, Log, dag_node, name, open, put};
use super::sharing::add_pin;
use crate::{Catalog, Command, DagCommand, DagNodeId, DagOutcome, PinId, Request};

/// The commands that store a DAG with the root 0.
#[derive(Default)]
struct Upload {
    puts: Vec<Command>,
    links: Vec<Command>,
}

impl Upload {
    /// The root has `shards` shards, each with 200 shards of 1 to 7 dag-pb files, as in a directory of 250,000 files.
    fn of_directory(shards: u64) -> Self {
        let mut upload = Self::default();
        let mut last = 0;
        let mut add = |links: Vec<DagNodeId>| {
            last += 1;
            upload.add(last, links)
        };
        let mut shard = |_| {
            let small = |number: u64| {
                let files = (0..=number % 7).map(|_| add(Vec::new())).collect();
                add(files)
            };
            let small_shards = (0..200).map(small).collect();
            add(small_shards)
        };
        let shards = (0..shards).map(&mut shard).collect();
        upload.add(0, shards);
        upload
    }

    fn add(&mut self, block: u64, links: Vec<DagNodeId>) -> DagNodeId {
        self.puts.push(Command::Put { multihash: name(block), length: 200 + 50 * links.len() as u32, inline: None });
        self.links.push(link(node(block), links));
        node(block)
    }
}

fn commit<T: Table>(catalog: &mut Catalog<T>, log: &mut Log, commands: &[Command]) {
    for batch in commands.chunks(512) {
        catalog.apply_one(&log.commands(batch.to_vec())).unwrap();
    }
}

fn begin_pin<T: Table>(catalog: &mut Catalog<T>, log: &mut Log, root: DagNodeId) -> PinId {
    dag(catalog, log, add_pin(root, ""));
    pin_id(log.position.index.0, 0)
}

#[test]
fn the_pin_of_a_directory_reads_its_records_in_sorted_batches() {
    let mut failures = Vec::new();
    for shards in [2, 20] {
        let table = Counted::default();
        let Upload { puts, links } = Upload::of_directory(shards);
        let reads = Arc::clone(&table.reads);
        let mut catalog = Catalog::open(table, GROUP, GENESIS).unwrap();
        let mut log = Log::new();
        let mut check = |job: &str, keys_max: f64, calls_max: f64| {
            let per_block = |count: usize| count as f64 / puts.len() as f64;
            let [keys, calls, unsorted] =
                [&reads.lookups, &reads.calls, &reads.unsorted].map(|count| count.swap(0, Ordering::Relaxed));
            let keys = per_block(keys);
            let calls = per_block(calls);
            let counts = format!("{shards} shards, {job}: {keys:.2} keys in {calls:.3} calls, {unsorted} unsorted");
            println!("{counts}");
            failures.extend((keys > keys_max || calls > calls_max || unsorted > 0).then_some(counts));
        };
        // The row.
        commit(&mut catalog, &mut log, &puts);
        check("puts", 1.05, 0.02);
        // The row and the `BlockRefs` record.
        commit(&mut catalog, &mut log, &links);
        check("links", 2.05, 0.02);
        // The shared hold, the row, the `BlockRefs` record and the links. A step reads a few records that only a later
        // step needs.
        let pin = begin_pin(&mut catalog, &mut log, node(0));
        assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinComplete));
        check("steps", 4.6, 0.2);
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn only_dag_nodes_without_recorded_links_are_unlinked() {
    let mut catalog = open(&MemoryTable::new());
    commit(&mut catalog, &mut Log::new(), &[put(1), put(2), link(node(1), [])]);
    let mut unlinked = vec![dag_node(1, Codec::DAG_CBOR), node(2), node(3)];
    let found = catalog.reader().unlinked([&[node(1)], &unlinked[..]].concat()).unwrap();
    unlinked.sort();
    assert_eq!(found, unlinked);
}

/// Members of different releases apply the same log. The digest is that of release 0.7.0.
#[test]
fn reading_ahead_changes_no_byte_of_the_table() {
    let table = MemoryTable::new();
    let mut log = Log::new();
    let mut upload = Upload::of_directory(3);
    let mut catalog = open(&table);
    let mut digests = Vec::new();
    // The second root shares subtrees and files with the first, and has some of the files under another codec too.
    let other = upload.add(10_000, (1..1_500).step_by(3).map(node).chain((1..40).map(leaf)).collect());
    let every = |commands: &[Command], first| commands.iter().skip(first).step_by(2).cloned().collect::<Vec<_>>();
    let mut steps = |catalog: &mut Catalog<MemoryTable>, log: &mut Log, pins: &[PinId], rounds| {
        let mut outcomes = Vec::new();
        for _ in 0..rounds {
            outcomes = pins.iter().map(|&pin| dag(catalog, log, DagCommand::AdvancePin { pin })).collect();
            let mut pairs = table.view().scan(KeyRange { first: &[], end: &[0xff; 8] }, usize::MAX).unwrap();
            // The state record is local to a replica, and has a digest of the batches.
            pairs.retain(|(key, _)| key[..] != *b"\0\0\0\0s");
            let bytes = postcard::to_vec(&pairs).unwrap();
            digests.extend_from_slice(Multihash::of(HashCode::Blake3, &bytes).as_bytes());
        }
        outcomes
    };
    let pins = [node(0), other].map(|root| begin_pin(&mut catalog, &mut log, root));
    // The pins meet absent blocks, and then blocks without recorded links.
    let (early, late) = upload.puts.split_at(upload.puts.len() / 3);
    commit(&mut catalog, &mut log, late);
    commit(&mut catalog, &mut log, &upload.links[upload.links.len() / 2..]);
    steps(&mut catalog, &mut log, &pins, 2);
    commit(&mut catalog, &mut log, early);
    commit(&mut catalog, &mut log, &every(&upload.links, 0));
    steps(&mut catalog, &mut log, &pins, 2);
    // One entry records links between two steps, of which the first has found them missing.
    let step = || [Request::from(DagCommand::AdvancePin { pin: pins[1] })];
    let links = every(&upload.links, 1).into_iter().map(Request::from);
    catalog.apply(&[log.commands(step().into_iter().chain(links).chain(step()))], |_| None).unwrap();
    assert_eq!(steps(&mut catalog, &mut log, &pins, 6), [DagOutcome::PinComplete; 2]);
    dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin: pins[0] });
    assert_eq!(steps(&mut catalog, &mut log, &pins[..1], 5), [DagOutcome::PinAbsent]);
    assert_eq!(hex(Multihash::of(HashCode::Blake3, &digests).as_bytes()), DIGEST);
}

const DIGEST: &str = "1e208b3c8d9fdb39dc6ad2b5ecb55e0a94118716d1ca5328ce4205c617d0d2e186a2";
