//! The pin index: its query results, its backfill, its costs and its audit.

use std::cmp::Reverse;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use blockraft_table::{Change, KeyRange, MemoryTable, Table, WriteBatch};
use blockraft_types::Entry;
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, any, proptest};

use super::gradual::{dag, leaf, open_pin, pin_id};
use super::gradual_costs::Counted;
use super::history::{GENESIS, GROUP, Log, open, put};
use super::snapshot::{intact_digest, take_over};
use crate::{
    AnyCommand, Catalog, ClusterVersion, Command, CommandAuthor, DagCommand, Label, ListedPin, NewPin, Notes, Owner,
    OwnerChange, OwnerUpdate, PinListPosition, PinMode, PinQuery, PinRoot, Request, RequestCommand,
};

fn entry(log: &mut Log, commands: impl IntoIterator<Item = AnyCommand>) -> Entry {
    log.commands(commands.into_iter().map(|command| Request { request_id: None, command }))
}

fn apply<T: Table>(catalog: &mut Catalog<T>, log: &mut Log, commands: impl IntoIterator<Item = AnyCommand>) {
    let entries: Vec<Entry> = commands.into_iter().map(|command| entry(log, [command])).collect();
    catalog.apply(&entries, |_| None).unwrap();
}

/// One name is the start of the other.
fn owner(number: u64) -> Option<Owner> {
    [None, Some("a"), Some("ab")][usize::try_from(number % 3).unwrap()].map(|name| Owner::new(name).unwrap())
}

fn upgrade() -> Vec<AnyCommand> {
    let add = |number| RequestCommand::Owner(owner(number).unwrap(), OwnerChange::Set(OwnerUpdate::default())).into();
    vec![RequestCommand::RaiseVersion(ClusterVersion::Upkeep).into(), add(1), add(2), put(0).into(), put(1).into()]
}

fn request(block: u64, name: &str) -> NewPin {
    NewPin::new(PinRoot::any(leaf(block)), PinMode::Recursive, Label::new(name).unwrap(), Notes::default())
}

fn pin(name: &str, by: u64, time: u64) -> AnyCommand {
    RequestCommand::PinLeaf(request(0, name)).by(CommandAuthor::new(owner(by), time)).into()
}

fn moment(pin: &ListedPin) -> u64 {
    if let ListedPin::Gradual { id, pin } = pin { id.moment(pin.created) } else { 0 }
}

/// Compares the index with a scan, and returns the number of pins.
fn agreed(catalog: &Catalog<MemoryTable>, owner: Option<&Owner>, query: &PinQuery, limit: usize) -> usize {
    let [mut indexed, mut scanned] = [None, Some(PinListPosition::UNSORTED)].map(|mut after| {
        let mut pins = Vec::new();
        loop {
            let page = catalog.reader().search_pins(owner, query, after, limit).unwrap().value;
            pins.extend(page.items);
            let Some(next) = page.next else { return pins };
            after = Some(PinListPosition::parse(&next.to_string()).unwrap());
        }
    });
    if let Some(count) = catalog.reader().count_pins(owner, query).unwrap().value {
        assert!(indexed.is_sorted_by_key(|pin| Reverse(moment(pin))));
        assert_eq!(count, scanned.len() as u64, "{query:?}");
    }
    indexed.sort_by_key(ListedPin::cursor);
    scanned.sort_by_key(ListedPin::cursor);
    assert_eq!(indexed, scanned, "{query:?}");
    scanned.len()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn the_index_equals_a_scan_however_entries_are_batched(choices in vec(any::<[u8; 4]>(), 1..80), batch in 2..30_usize) {
        const NAMES: [&str; 6] = ["", "k", "K", "\u{212a}", "Äk", "äk"];
        let time = |choice: u8| NOW + (1 << (choice % 36));
        let mut log = Log::new();
        let mut entries = vec![entry(&mut log, [open_pin(leaf(0), PinMode::Direct, "k").into()]), entry(&mut log, upgrade())];
        for &[kind, first, second, third] in &choices {
            let name = NAMES[usize::from(first) % NAMES.len()];
            let by = u64::from(second);
            let some = pin_id(1 + u64::from(first) % log.position.index.0, 0);
            let root = leaf(by % 2);
            let mode = if third < 128 { PinMode::Direct } else { PinMode::Recursive };
            let command = match kind % 10 {
                0 | 1 => pin(name, by, time(third)),
                2..5 => RequestCommand::AddPin(request(by / 100, name)).by(CommandAuthor::new(owner(by), time(third))).into(),
                5 | 6 => DagCommand::AdvancePin { pin: some }.into(),
                7 => DagCommand::ReleasePin { pin: some }.into(),
                8 => Command::Pin { root, mode }.into(),
                _ => Command::Unpin { root, mode }.into(),
            };
            entries.push(entry(&mut log, [command]));
        }
        let [single, catalog] = [1, batch].map(|batch| {
            let mut catalog = open(&MemoryTable::new());
            entries.chunks(batch).for_each(|entries| drop(catalog.apply(entries, |_| None).unwrap()));
            catalog
        });
        assert_eq!(intact_digest(&single), intact_digest(&catalog));
        agreed(&catalog, None, &PinQuery::default(), 1);
        for [bits, first, second, third] in choices {
            let has = |bit: u8| bits >> bit & 1 == 1;
            let query = PinQuery {
                name: NAMES.get(usize::from(first % 12)).map(|name| (*name).to_owned()),
                is_partial: has(0),
                ignores_case: has(1),
                is_complete: has(2).then_some(has(3)),
                only_pin_requests: has(4),
                before: has(5).then(|| pin_id(first.into(), 0).moment(Some(time(third)))),
                after: (has(6) && has(7)).then(|| time(second) * 1_000_000),
            };
            agreed(&catalog, owner(second.into()).as_ref(), &query, 2);
        }
    }
}

#[test]
fn older_pins_are_indexed_in_steps_amid_changes_and_listed_meanwhile() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let all = PinQuery::default();
    apply(&mut catalog, &mut log, (0..1_100).map(|block| open_pin(leaf(block), PinMode::Recursive, "old").into()));
    apply(&mut catalog, &mut log, [put(1).into(), Command::Pin { root: leaf(1), mode: PinMode::Direct }.into()]);
    assert_eq!(catalog.reader().next_index_step().unwrap(), None);
    apply(&mut catalog, &mut log, upgrade());
    let mut steps = Vec::new();
    while let Some(step) = catalog.reader().next_index_step().unwrap() {
        assert_eq!(catalog.reader().count_pins(None, &all).unwrap().value, None);
        steps.push(step.clone());
        let round = steps.len() as u64;
        let release = |opened| DagCommand::ReleasePin { pin: pin_id(opened, 0) }.into();
        let late = steps[0].clone().into();
        apply(
            &mut catalog,
            &mut log,
            [release(round), step.into(), release(1_050 + round), late, pin("new", round, NOW)],
        );
        assert_eq!(agreed(&catalog, None, &all, 700), 1_101 - steps.len());
        let mut copy = open(&MemoryTable::new());
        take_over(&mut copy, &catalog);
        assert_eq!(intact_digest(&copy), intact_digest(&catalog));
    }
    assert_eq!((steps.len(), catalog.reader().count_pins(None, &all).unwrap().value), (3, Some(1_098)));
}

#[test]
fn a_page_and_its_count_cost_the_same_among_twenty_times_the_pins() {
    let costs = |pins: u64| {
        let table = Counted::default();
        let rows = Arc::clone(&table.rows);
        let mut catalog = Catalog::open(table, GROUP, GENESIS).unwrap();
        let mut log = Log::new();
        apply(&mut catalog, &mut log, upgrade());
        let by = |number| if number < 20 { 1 } else { 2 };
        apply(
            &mut catalog,
            &mut log,
            (0..pins).map(|number| pin(&format!("pin-{number}"), by(number), NOW + 50 * number)),
        );
        let all = PinQuery::default;
        let queries = [
            (0, all(), 10),
            (1, all(), 10),
            (0, PinQuery { name: Some("pin-7".to_owned()), ..all() }, 1),
            (0, PinQuery { before: Some((NOW + 25 * pins) * 1_000_000), ..all() }, 10),
            (0, PinQuery { is_complete: Some(false), ..all() }, 0),
        ];
        queries.map(|(by, query, found)| {
            rows.store(0, Ordering::Relaxed);
            assert_eq!(
                catalog.reader().search_pins(owner(by).as_ref(), &query, None, 10).unwrap().value.items.len(),
                found
            );
            catalog.reader().count_pins(owner(by).as_ref(), &query).unwrap();
            rows.load(Ordering::Relaxed)
        })
    };
    let small = costs(50);
    let large = costs(1_000);
    assert!(small.iter().zip(large).all(|(small, large)| large <= small + 8), "{small:?}, and {large:?}");
}

#[test]
fn no_scan_crosses_the_keys_of_removed_pins() {
    let table = MemoryTable::new();
    let mut catalog = open(&table);
    let mut log = Log::new();
    apply(&mut catalog, &mut log, upgrade());
    apply(&mut catalog, &mut log, (0..100).map(|number| pin(&number.to_string(), 0, NOW + 1_000 * number)));
    let keys = catalog.reader().export().unwrap().keys;
    let last = log.position.index.0;
    let newest = table.view().scan(KeyRange { first: &keys.ledger(b'0'), end: &keys.ledger(b'1') }, 90).unwrap();
    apply(&mut catalog, &mut log, (0..90).map(|back| DagCommand::ReleasePin { pin: pin_id(last - back, 0) }.into()));
    // Unreadable records stand in for the tombstones.
    let changes = newest.into_iter().map(|(key, _)| Change::Set { key, value: Vec::new() }).collect();
    table.write(WriteBatch { changes }).unwrap();
    assert_eq!(agreed(&catalog, None, &PinQuery::default(), 4), 10);
}

#[test]
fn the_recount_finds_each_lost_or_wrong_record_and_the_last_pin_leaves_none() {
    let table = MemoryTable::new();
    let mut catalog = open(&table);
    let mut log = Log::new();
    apply(&mut catalog, &mut log, upgrade());
    apply(&mut catalog, &mut log, [pin("a", 1, NOW)]);
    let keys = catalog.reader().export().unwrap().keys;
    let index = || table.view().scan(KeyRange { first: &keys.ledger(b'0'), end: &keys.ledger(b'9') }, 100).unwrap();
    let is_reported = |change| {
        table.write(WriteBatch { changes: vec![change] }).unwrap();
        let faults = catalog.reader().export().unwrap().recount(&|| true).unwrap().examples;
        faults.iter().any(|fault| fault.contains("index") || fault.contains("counter"))
    };
    assert_eq!(index().len(), 14);
    for (key, value) in index() {
        let mut wrong = value.clone();
        *wrong.last_mut().unwrap() += 1;
        assert!(is_reported(Change::Remove { key: key.clone() }));
        assert!(is_reported(Change::Set { key: key.clone(), value: wrong }));
        assert!(!is_reported(Change::Set { key, value }));
    }
    let pin = pin_id(log.position.index.0, 0);
    dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin });
    assert_eq!(index(), []);
}

const NOW: u64 = 1_700_000_000_000;
