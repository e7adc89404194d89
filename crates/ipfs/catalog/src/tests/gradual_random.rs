//! Gradual pins in random DAGs, against a model that walks through everything again.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Codec;
use blockraft_test_inputs::rounds;
use proptest::prelude::*;

use super::gradual::{carry_out, link, open_pin};
use super::history::{Log, dag_node, delete, image, name, open, pin_records, put};
use super::snapshot::take_over;
use crate::catalog::Catalog;
use crate::commands::command::Command;
use crate::commands::dag_command::{AnyCommand, DagCommand, Request};
use crate::dag::node_id::DagNodeId;
use crate::outcomes::dag_outcome::{AnyOutcome, DagOutcome};
use crate::outcomes::outcome::Outcome;
use crate::pins::gradual_pin::PinPhase;
use crate::pins::pin::{PinMode, PinStepLimits};
use crate::pins::pin_id::PinId;
use blockraft_table::memory::MemoryTable;

const BLOCKS: u64 = 8;
const CODECS: [Codec; 3] = [Codec::DAG_PB, Codec::RAW, Codec::DAG_CBOR];

/// Blocks and links without counters.
#[derive(Default)]
struct Model {
    blocks: BTreeSet<u64>,
    links: BTreeMap<DagNodeId, Vec<DagNodeId>>,
    immediate: BTreeSet<(DagNodeId, PinMode)>,
    pins: BTreeMap<PinId, (DagNodeId, PinMode)>,
}

impl Model {
    /// The DAG nodes below a root whose blocks and links are present, and the other DAG nodes that these lead to.
    fn reach(&self, root: DagNodeId, mode: PinMode) -> (BTreeSet<DagNodeId>, BTreeSet<DagNodeId>) {
        let mut found = BTreeSet::new();
        let mut lacking = BTreeSet::new();
        let mut ahead = vec![root];
        while let Some(dag_node) = ahead.pop() {
            let is_visible = self.blocks.iter().any(|block| name(*block) == dag_node.multihash);
            let is_leaf = dag_node.is_raw() || mode == PinMode::Direct;
            let links = if is_leaf { Some(Vec::new()) } else { self.links.get(&dag_node).cloned() };
            match links {
                Some(links) if is_visible => {
                    if found.insert(dag_node) {
                        ahead.extend(links);
                    }
                }
                _ => drop(lacking.insert(dag_node)),
            }
        }
        (found, lacking)
    }

    fn holds_immediately(&self, block: u64) -> u64 {
        let covers = |(root, mode): &&(DagNodeId, PinMode)| {
            self.reach(*root, *mode).0.iter().any(|dag_node| dag_node.multihash == name(block))
        };
        self.immediate.iter().filter(covers).count() as u64
    }

    fn note(&mut self, command: &AnyCommand, outcome: AnyOutcome) {
        match (command, outcome) {
            (AnyCommand::Basic(command), AnyOutcome::Basic(settled)) => self.note_basic(command, settled.outcome),
            (AnyCommand::Dag(command), AnyOutcome::Dag(outcome)) => match (command, outcome) {
                (DagCommand::OpenPin { root, mode, .. }, DagOutcome::PinOpened { pin }) => {
                    self.pins.insert(pin, (*root, *mode));
                }
                (DagCommand::AdvancePin { pin }, DagOutcome::PinReleased) => drop(self.pins.remove(pin)),
                _ => {}
            },
            other => panic!("{other:?}"),
        }
    }

    fn note_basic(&mut self, command: &Command, outcome: Outcome) {
        let block = |named| (0..BLOCKS).find(|block| name(*block) == named).unwrap();
        match (command, outcome) {
            (Command::Put { multihash, .. }, Outcome::Created) => drop(self.blocks.insert(block(*multihash))),
            (Command::Delete { multihash }, Outcome::Deleted) => {
                self.blocks.remove(&block(*multihash));
                self.links.retain(|dag_node, _| dag_node.multihash != *multihash);
            }
            (Command::Link { parent, links }, Outcome::Linked) => {
                self.links.insert(*parent, links.as_slice().to_vec());
            }
            (Command::Pin { root, mode }, Outcome::Pinned) => drop(self.immediate.insert((*root, *mode))),
            (Command::Unpin { root, mode }, Outcome::Unpinned) => drop(self.immediate.remove(&(*root, *mode))),
            _ => {}
        }
    }
}

/// What a pin holds, as the readers tell.
fn held(catalog: &Catalog<MemoryTable>, pin: PinId) -> BTreeSet<DagNodeId> {
    let holders = |block| {
        let holders = catalog.reader().holders(&name(block), None, 100).unwrap().value.items;
        holders.into_iter().filter(move |(id, _)| *id == pin).map(move |(_, codec)| dag_node(block, codec))
    };
    (0..BLOCKS).flat_map(holders).collect()
}

fn command([kind, first, second]: [u8; 3], pins: &[PinId]) -> Request {
    let block = |choice: u8| u64::from(choice) % BLOCKS;
    let some = |choice: u8| dag_node(block(choice), CODECS[usize::from(choice / 8) % 3]);
    let mode = if second.is_multiple_of(5) { PinMode::Direct } else { PinMode::Recursive };
    let pin = pins.get(usize::from(first) % pins.len().max(1)).copied();
    match (kind % 16, pin) {
        (0..3, _) => put(block(first)).into(),
        (3, _) => delete(block(first)).into(),
        (4..7, _) => link(some(first), [some(second), some(second / 3)]).into(),
        (7, _) => Command::Pin { root: some(first), mode }.into(),
        (8, _) => Command::Unpin { root: some(first), mode }.into(),
        (9, _) | (_, None) => open_pin(some(first), mode, ["", "a"][usize::from(second % 2)]).into(),
        (10, Some(pin)) if second < 100 => DagCommand::ReleasePin { pin }.into(),
        (_, Some(pin)) => DagCommand::AdvancePin { pin }.into(),
    }
}

/// Every block's holders are the pins that hold it, and a pin's record counts what the pin holds.
fn check(catalog: &Catalog<MemoryTable>, model: &Model) {
    let held: BTreeMap<PinId, BTreeSet<DagNodeId>> = model.pins.keys().map(|pin| (*pin, held(catalog, *pin))).collect();
    for block in 0..BLOCKS {
        let gradual =
            held.values().filter(|held| held.iter().any(|dag_node| dag_node.multihash == name(block))).count();
        let block_refs = catalog.reader().block_refs(&name(block)).unwrap().value.unwrap_or_default();
        assert_eq!(block_refs.holders, gradual as u64 + model.holds_immediately(block), "of block {block}");
    }
    for (pin, (root, mode)) in &model.pins {
        let (found, lacking) = model.reach(*root, *mode);
        let record = catalog.reader().gradual_pin(pin).unwrap().value.unwrap();
        let held = &held[pin];
        assert_eq!(record.vertices, held.len() as u64);
        let blocks: BTreeSet<_> = held.iter().map(|dag_node| dag_node.multihash).collect();
        assert_eq!(record.blocks, blocks.len() as u64);
        if record.phase != PinPhase::Releasing {
            assert!(held.is_subset(&found));
        }
        if record.phase == PinPhase::Complete {
            assert_eq!((held, lacking.len()), (&found, 0));
        }
    }
}

/// Does steps without other changes: then the pin has to hold exactly what can be held.
fn check_end(catalog: &mut Catalog<MemoryTable>, log: &mut Log, model: &Model) {
    for (pin, (root, mode)) in &model.pins {
        let first = super::gradual::settle(catalog, log, *pin).unwrap();
        let (found, lacking) = model.reach(*root, *mode);
        let expected = match first {
            DagOutcome::PinReleased => continue,
            _ if lacking.is_empty() => DagOutcome::PinComplete,
            _ => DagOutcome::PinStuck { lacking: lacking.len() as u64 },
        };
        assert_eq!(super::gradual::settle(catalog, log, *pin), Some(expected));
        assert_eq!(held(catalog, *pin), found);
        let named = catalog.reader().lacking(pin, None, 100).unwrap().value.items;
        assert_eq!(named.into_iter().map(|missing| missing.dag_node).collect::<BTreeSet<_>>(), lacking);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(rounds(64, 512)))]

    #[test]
    fn gradual_pins_hold_what_the_model_reaches(
        choices in prop::collection::vec(any::<[u8; 3]>(), 1..120),
        dag_nodes_max in 1..5_usize,
        links_max in 1..6_usize,
    ) {
        let limited = || {
            let mut catalog = open(&MemoryTable::new());
            catalog.limit_steps(PinStepLimits { dag_nodes_max, links_max });
            catalog
        };
        let mut catalog = limited();
        let mut log = Log::new();
        let mut model = Model::default();
        let mut behind = limited();
        let mut entries = Vec::new();
        for (number, choices) in choices.chunks(3).enumerate() {
            let pins: Vec<PinId> = model.pins.keys().copied().collect();
            let requests: Vec<Request> = choices.iter().map(|choice| command(*choice, &pins)).collect();
            let entry = log.commands(requests.clone());
            entries.push(entry.clone());
            for (request, outcome) in requests.iter().zip(carry_out(&mut catalog, entry)) {
                model.note(&request.command, outcome);
            }
            check(&catalog, &model);
            if number % 7 == 6 {
                // A replica that is behind takes a snapshot over its older state, and leads from then on.
                take_over(&mut behind, &catalog);
                assert_eq!(image(&behind), image(&catalog));
                core::mem::swap(&mut behind, &mut catalog);
            }
        }
        let mut at_once = limited();
        at_once.apply(&entries, |_| None).unwrap();
        assert_eq!(image(&at_once), image(&catalog));
        check_end(&mut catalog, &mut log, &model);
        for pin in model.pins.keys() {
            carry_out(&mut catalog, log.commands([DagCommand::ReleasePin { pin: *pin }]));
            let end = super::gradual::settle(&mut catalog, &mut log, *pin);
            assert!(matches!(end, Some(DagOutcome::PinReleased | DagOutcome::PinAbsent)), "{end:?}");
        }
        assert!(pin_records(&catalog).len() <= 1);
        model.pins.clear();
        check(&catalog, &model);
    }
}
