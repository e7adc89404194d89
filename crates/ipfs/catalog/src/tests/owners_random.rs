//! Random commands of several owners, with snapshots in between and a restore at the end.

use std::collections::BTreeMap;

use blockraft_table::MemoryTable;
use blockraft_test_inputs::rounds;
use proptest::prelude::{ProptestConfig, any, prop, proptest};

use super::gradual::{dag, leaf, link, node, pin_id};
use super::history::{delete, name, open, put};
use super::owners::{Fixture, all_of, charge, discard, quota, request, successor, upload};
use super::snapshot::{intact_digest, take_over};
use crate::RequestCommand::{
    AbandonPin, AddPin, ConvertPin, FinishReplacement, PinLeaf, RaiseVersion, Refund, ReleasePin, RemovePins,
    ReplacePin,
};
use crate::dump::{DumpImporter, DumpPage};
use crate::{
    ClusterVersion, DagCommand, DagOutcome, GradualPin, ListedPin, Names, NewPin, Notes, Owner, PinId, PinMode,
    PinPhase, PinStepLimits,
};

proptest! {
    #![proptest_config(ProptestConfig::with_cases(rounds(16, 48)))]

    #[test]
    fn owners_stay_apart_and_within_their_quotas(choices in prop::collection::vec(any::<[u8; 4]>(), 20..80)) {
        let mut fixture = Fixture::new();
        fixture.ask(quota("a", Some(QUOTA)));
        fixture.ask(quota("ab", Some(QUOTA)));
        for choice in choices {
            act(&mut fixture, choice);
            for who in ["a", "ab"] {
                check_usage(&fixture, who);
            }
        }
        restore(fixture);
    }
}

fn act(fixture: &mut Fixture, [kind, who, x, y]: [u8; 4]) {
    fixture.catalog.limit_steps(PinStepLimits { dag_nodes_max: 2, links_max: 2 });
    let mut who = ["a", "ab", "b"][usize::from(who) % 3];
    let mut before = pins(fixture);
    let id = |choice| before.keys().cycle().nth(usize::from(choice)).copied().unwrap_or(pin_id(1, 1));
    let old = id(x);
    let pin = id(y);
    let block = u64::from(x % 5) + 1;
    let root = if block == 1 { node(1) } else { leaf(block) };
    let mode = if y % 3 == 0 { PinMode::Direct } else { PinMode::Recursive };
    let owner = before.get(&pin).and_then(|pin| pin.owner.clone());
    let command = match kind % 27 {
        0..3 => AddPin(NewPin { mode, is_exclusive: true, ..request(node(1), ["", "x"][usize::from(x % 2)]) }),
        3 | 4 => AddPin(successor(root, pin)),
        5 => PinLeaf(request(leaf(block), "x")),
        6 => RemovePins(all_of(root)),
        7 => ReleasePin(pin),
        8 => AbandonPin { pin, notes: Notes::default() },
        9 => ReplacePin { old, new: pin },
        10 | 11 => charge(who, &[block]),
        12 => Refund { names: Names::new(vec![name(block)]).unwrap(), through: fixture.log.position.index },
        13 => return fixture.basic(delete(block)),
        14 => return [put(block), link(node(1), [leaf(2), leaf(3)])].into_iter().for_each(|each| fixture.basic(each)),
        15 => {
            let mut copy = open(&MemoryTable::new());
            take_over(&mut copy, &fixture.catalog);
            fixture.catalog = copy;
            return;
        }
        20 => RaiseVersion(ClusterVersion::Hosting),
        21..24 => {
            if fixture.ask(upload(who, u64::from(y % 2), &[block])) == DagOutcome::Done && y % 5 != 0 {
                fixture.put_announced(block);
            }
            return;
        }
        24 | 25 => discard(who, u64::from(y % 2)),
        // The keeper's commands have no author, and must stay with the owner of the pin.
        _ => {
            who = owner.as_ref().map_or(who, Owner::as_str);
            let step = dag(&mut fixture.catalog, &mut fixture.log, DagCommand::AdvancePin { pin });
            if step == DagOutcome::OverQuota {
                assert!(fixture.catalog.reader().exceeds_quota(&pins(fixture)[&pin]).unwrap());
            }
            fixture.ask(FinishReplacement { old, new: pin });
            ConvertPin(pin)
        }
    };
    fixture.by(who, command);
    let mut after = pins(fixture);
    for pins in [&mut before, &mut after] {
        pins.retain(|_, pin| !is_of(pin, who));
    }
    assert_eq!(before, after);
}

fn check_usage(fixture: &Fixture, who: &str) {
    let knows_hosting = fixture.catalog.reader().cluster_version().unwrap().value >= ClusterVersion::Hosting;
    let size = |pin: &GradualPin| match pin.phase {
        PinPhase::Releasing => 0,
        PinPhase::Filling if knows_hosting && pin.waits_for_blocks() => 0,
        PinPhase::Filling => pin.bytes,
        PinPhase::Complete if pin.root == node(1) && pin.mode == PinMode::Recursive => 306,
        PinPhase::Complete => 100 + (1..=5).find(|&block| name(block) == pin.root.multihash).unwrap(),
    };
    let usage = fixture.record(who).usage;
    let mut roots = BTreeMap::<_, u64>::new();
    for pin in pins(fixture).values().filter(|pin| is_of(pin, who)) {
        let bytes = roots.entry(pin.root).or_default();
        *bytes = if knows_hosting { size(pin).max(*bytes) } else { size(pin) + *bytes };
    }
    assert_eq!(usage.pinned_bytes, roots.values().sum::<u64>());
    assert!(usage.bytes() <= QUOTA);
}

fn restore(mut fixture: Fixture) {
    let content = |fixture: &Fixture| (pins(fixture), fixture.catalog.reader().owners(None, 9).unwrap().value);
    let before = content(&fixture);
    let reader = fixture.catalog.reader();
    fixture.catalog = open(&MemoryTable::new());
    let mut importer = DumpImporter::new(fixture.catalog.importer());
    for page in reader.export().unwrap().dump() {
        let page = DumpPage::decode(&page.unwrap().encode()).unwrap();
        assert!(page.pins().unwrap().iter().all(|pin| pin.owner.is_some() && pin.created.is_some()));
        importer.put(&page).unwrap();
    }
    let state = importer.seal(fixture.log.chain, &[]).unwrap();
    fixture.catalog.install(state.position, state.chain).unwrap();
    intact_digest(&fixture.catalog);
    assert_eq!(content(&fixture), before);
}

fn pins(fixture: &Fixture) -> BTreeMap<PinId, GradualPin> {
    let gradual = |listed| if let ListedPin::Gradual { id, pin } = listed { Some((id, *pin)) } else { None };
    fixture.catalog.reader().pins(None, 1_000).unwrap().value.items.into_iter().filter_map(gradual).collect()
}

fn is_of(pin: &GradualPin, who: &str) -> bool {
    pin.owner.as_ref().is_some_and(|owner| owner.as_str() == who)
}

const QUOTA: u64 = 320;
