//! Shared and private pins in random DAGs, with interleaved steps, against walks of the whole DAG.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Codec;
use blockraft_table::memory::MemoryTable;
use blockraft_test_inputs::rounds;
use proptest::prelude::*;

use super::gradual::{carry_out, link, open_pin, pin_id, settle};
use super::history::{Log, dag_node, delete, image, name, open, pin_records, put};
use super::sharing::add_pin;
use super::snapshot::{intact_digest, take_over};
use crate::RequestCommand::{ConvertPin, SetPinSize};
use crate::pins::gradual_pin::HoldMode;
use crate::sharing::ancestry::CoveringPinQuery;
use crate::sharing::measure::{DagDifference, DagSizeCountProgress};
use crate::sharing::view::SharedHoldsView;
use crate::{
    Catalog, Command, DagCommand, DagNodeId, DagOutcome, GradualPin, ListedPin, PinId, PinMode, PinPhase, PinSize,
    PinStepLimits, PublicBlocks, Request,
};

const BLOCKS: u64 = 10;

/// The commands that store a block. Links lead to higher blocks, some of them under two codecs.
fn store(block: u64, shape: &[u32]) -> [Command; 2] {
    let below = (block + 1..BLOCKS).flat_map(|below| {
        let codecs: &[Codec] = match (shape[block as usize] >> (3 * below)) % 8 {
            0 | 1 => &[Codec::DAG_PB],
            2 if below % 3 == 0 => &[Codec::RAW, Codec::DAG_PB],
            3 if below > 6 => &[Codec::RAW],
            _ => &[],
        };
        codecs.iter().map(move |codec| dag_node(below, *codec))
    });
    [put(block), link(dag_node(block, Codec::DAG_PB), below)]
}

fn pins(catalog: &Catalog<MemoryTable>) -> BTreeMap<PinId, GradualPin> {
    let listed = catalog.reader().pins(None, 1_000).unwrap().value.items.into_iter();
    listed.filter_map(|pin| if let ListedPin::Gradual { id, pin } = pin { Some((id, *pin)) } else { None }).collect()
}

fn requests([kind, first, second]: [u8; 3], shape: &[u32], catalog: &Catalog<MemoryTable>) -> Vec<Request> {
    let block = u64::from(first) % BLOCKS;
    let pins = pins(catalog);
    let root = dag_node(block / 2, Codec::DAG_PB);
    let name = ["public/0", "1", "2", "3"][usize::from(second % 4)];
    let command = match (kind % 32, pins.keys().nth(usize::from(first) % pins.len().max(1)).copied()) {
        (0..2, _) => return store(block, shape).map(Into::into).into(),
        (2, _) => return vec![delete(block).into()],
        (3, _) => open_pin(root, if second < 30 { PinMode::Direct } else { PinMode::Recursive }, name),
        (4..7, _) | (_, None) => add_pin(root, name),
        (7..10, Some(pin)) => DagCommand::ReleasePin { pin },
        (10..14, Some(pin)) => DagCommand::Request(ConvertPin(pin)),
        (_, Some(pin)) => match catalog.reader().measure_pin(&pin, || true).unwrap() {
            Some(size) => DagCommand::Request(SetPinSize { pin, size }),
            None => DagCommand::AdvancePin { pin },
        },
    };
    vec![command.into()]
}

/// The present DAG nodes that a pin should hold, and the absent ones.
fn reach(catalog: &Catalog<MemoryTable>, pin: &GradualPin) -> (BTreeSet<DagNodeId>, BTreeSet<DagNodeId>) {
    let mut found = BTreeSet::new();
    let mut absent = BTreeSet::new();
    let mut ahead = vec![pin.root];
    while let Some(dag_node) = ahead.pop() {
        if catalog.reader().visible(&dag_node.multihash).unwrap().value.is_none() {
            absent.insert(dag_node);
        } else if found.insert(dag_node) && pin.mode == PinMode::Recursive {
            ahead.extend(catalog.reader().links(&dag_node).unwrap().value.unwrap_or_default().as_slice());
        }
    }
    (found, absent)
}

fn size_of(dag_nodes: &BTreeSet<DagNodeId>) -> PinSize {
    let blocks = (0..BLOCKS).filter(|block| dag_nodes.iter().any(|dag_node| dag_node.multihash == name(*block)));
    PinSize::new(dag_nodes.len() as u64, blocks.clone().count() as u64, blocks.map(|block| 100 + block).sum())
}

/// What each pin holds, read in small pages.
fn holds(catalog: &Catalog<MemoryTable>) -> BTreeMap<PinId, BTreeSet<DagNodeId>> {
    let mut holds = BTreeMap::<PinId, BTreeSet<DagNodeId>>::new();
    let reader = catalog.reader();
    for block in 0..BLOCKS {
        assert_eq!(reader.cover(&name(block), None, 1_000).unwrap().value.untraced, 0);
        let mut after = None;
        loop {
            let page = reader.holders(&name(block), after, 3).unwrap().value;
            for (id, codec) in page.items {
                assert!(holds.entry(id).or_default().insert(dag_node(block, codec)));
                assert!(reader.block_refs(&name(block)).unwrap().value.unwrap().is_held());
            }
            after = page.next;
            if after.is_none() {
                break;
            }
        }
    }
    holds
}

fn check(catalog: &Catalog<MemoryTable>) {
    let pins = pins(catalog);
    let mut holds = holds(catalog);
    let reader = catalog.reader();
    let view = reader.view();
    let shares = SharedHoldsView::new(view.as_ref(), reader.moment(view.as_ref()).unwrap().1);
    for (id, pin) in &pins {
        let (found, absent) = reach(catalog, pin);
        let held = holds.remove(id).unwrap_or_default();
        assert!(pin.phase == PinPhase::Releasing || held.is_subset(&found));
        if pin.phase == PinPhase::Complete {
            assert_eq!((&held, absent.len(), pin.wanted()), (&found, 0, 0));
            assert_eq!(reader.measure_pin(id, || true).unwrap().unwrap_or(pin.size()), size_of(&found));
        }
        let is_base = |base: &&GradualPin| (base.phase, base.holding) == (PinPhase::Complete, HoldMode::Shared);
        for base in pins.values().filter(|base| pin.needs_measuring() && is_base(base)) {
            let counted = DagDifference::new(pin.root, base).go_on(&shares, usize::MAX).unwrap();
            assert_eq!(counted, DagSizeCountProgress::Done(size_of(&found)));
        }
    }
    assert_eq!(holds, BTreeMap::new());
    intact_digest(catalog);
    for dag_node in
        (0..BLOCKS).flat_map(|block| shares.held(name(block), &shares.block_refs(&name(block)).unwrap()).unwrap())
    {
        let ancestry = CoveringPinQuery { dag_node, first: pin_id(9, 0), limit: 3 };
        assert_eq!(ancestry.walk_up(&shares, usize::MAX).unwrap(), ancestry.walk_down(&shares, usize::MAX).unwrap());
    }
}

/// Searches with a memory agree with the full list of a block's pins.
fn check_public(catalog: &Catalog<MemoryTable>, public: &[(PublicBlocks, &str)], first: u64) {
    let reader = catalog.reader();
    for block in (first..first + BLOCKS).map(|block| name(block % BLOCKS)) {
        let pins = reader.cover(&block, None, 1_000).unwrap().value.gradual;
        for (blocks, prefix) in public {
            let expected = pins.iter().any(|pin| pin.name.as_str().starts_with(*prefix));
            assert_eq!(blocks.contains(&reader, &block, usize::MAX).unwrap().value, Some(expected));
        }
    }
}

/// Takes all possible steps. Then exactly the present blocks below the pins are held.
fn check_at_rest(catalog: &mut Catalog<MemoryTable>, log: &mut Log) {
    let mut covered = BTreeSet::new();
    for (id, pin) in pins(catalog) {
        if settle(catalog, log, id).unwrap() != DagOutcome::PinReleased {
            let (found, absent) = reach(catalog, &pin);
            let lacking = absent.len() as u64;
            let expected = if lacking == 0 { DagOutcome::PinComplete } else { DagOutcome::PinStuck { lacking } };
            assert_eq!(settle(catalog, log, id), Some(expected));
            covered.extend(found.iter().map(|dag_node| dag_node.multihash));
        }
    }
    let is_held =
        |name: &_| catalog.reader().block_refs(name).unwrap().value.is_some_and(|block_refs| block_refs.is_held());
    assert_eq!((0..BLOCKS).map(name).filter(is_held).collect::<BTreeSet<_>>(), covered);
    check(catalog);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(rounds(6, 256)))]

    #[test]
    fn pins_hold_and_count_exactly_their_dags(
        shape in prop::collection::vec(any::<u32>(), BLOCKS as usize),
        choices in prop::collection::vec(any::<[u8; 3]>(), 1..240),
        dag_nodes_max in 1..8_usize,
        links_max in 1..12_usize,
    ) {
        let limited = || {
            let mut catalog = open(&MemoryTable::new());
            catalog.limit_steps(PinStepLimits { dag_nodes_max, links_max });
            catalog
        };
        let mut catalog = limited();
        let mut behind = limited();
        let mut log = Log::new();
        let mut entries = vec![log.commands((0..BLOCKS).flat_map(|block| store(block, &shape)))];
        catalog.apply(&entries, |_| None).unwrap();
        let public = [(PublicBlocks::marked(), "public/"), (PublicBlocks::pinned(), "")];
        for (number, choices) in choices.chunks(4).enumerate() {
            let entry = log.commands(choices.iter().flat_map(|choice| requests(*choice, &shape, &catalog)));
            entries.push(entry.clone());
            carry_out(&mut catalog, entry);
            check(&catalog);
            check_public(&catalog, &public, number as u64);
            if number % 7 == 6 {
                take_over(&mut behind, &catalog);
                core::mem::swap(&mut behind, &mut catalog);
            }
        }
        let mut at_once = limited();
        at_once.apply(&entries, |_| None).unwrap();
        assert_eq!(intact_digest(&at_once), intact_digest(&catalog));
        assert_eq!((image(&at_once), pin_records(&at_once)), (image(&catalog), pin_records(&catalog)));
        check_at_rest(&mut catalog, &mut log);
        for pin in pins(&catalog).into_keys() {
            carry_out(&mut catalog, log.commands([DagCommand::ReleasePin { pin }]));
            check_at_rest(&mut catalog, &mut log);
        }
        assert!(pin_records(&catalog).len() <= 1);
    }
}
