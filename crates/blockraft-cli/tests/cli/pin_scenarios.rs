//! Runs the table of pin scenarios through each front end.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_node::PinExtent;

use crate::harness::SingleNode;
use crate::pin_fronts::{ClientFront, Front, NodeFront, Rules, Said, View};
use crate::pin_table::{Name, SCENARIOS, Step};

#[test]
fn the_table_passes_through_a_node() {
    for rules in [Rules::Native, Rules::Kubo] {
        assert_eq!(faults(&NodeFront::start(rules), rules), [""; 0], "{rules:?}");
    }
}

#[test]
fn the_table_passes_through_a_client() {
    for rules in [Rules::Native, Rules::Kubo] {
        let node = SingleNode::start();
        assert_eq!(faults(&ClientFront::connect(&node, rules), rules), [""; 0], "{rules:?}");
    }
}

#[test]
fn the_table_passes_through_the_command_line() {
    assert_eq!(faults(&SingleNode::start(), Rules::Native), [""; 0]);
}

#[test]
fn the_table_passes_through_the_rpc() {
    let (_node, http) = SingleNode::start_with_http();
    assert_eq!(faults(&http, Rules::Kubo), [""; 0]);
}

/// The control.
#[test]
fn a_front_end_with_the_wrong_rules_is_found() {
    let faults = faults(&NodeFront::start(Rules::Native), Rules::Kubo);
    for step in ["Add(", "Remove(", "List(", "GcKeeps("] {
        assert!(faults.iter().any(|fault| fault.contains(step)), "{step} {faults:#?}");
    }
}

/// The steps of all scenarios whose responses differ from the table.
fn faults(front: &dyn Front, rules: Rules) -> Vec<String> {
    let mut faults = Vec::new();
    for (title, steps) in SCENARIOS {
        let fixture = PinFixture::new(front, rules, title);
        faults.extend(fixture.run(steps).iter().map(|fault| format!("{title}: {fault}")));
    }
    faults
}

/// The blocks of one scenario, at a front end.
struct PinFixture<'front> {
    front: &'front dyn Front,
    rules: Rules,
    blocks: BTreeMap<Name, Block>,
    cids: BTreeMap<Name, Cid>,
}

impl<'front> PinFixture<'front> {
    fn new(front: &'front dyn Front, rules: Rules, title: &str) -> Self {
        let mut blocks = BTreeMap::new();
        let mut cids = BTreeMap::<Name, Cid>::new();
        for &(name, children) in DAG {
            let (codec, bytes) = if children.is_empty() {
                (Codec::RAW, format!("{title}: {name:?}").into_bytes())
            } else {
                (Codec::DAG_PB, children.iter().flat_map(|child| dag_pb_link(&cids[child])).collect())
            };
            let block = Block::hash(HashCode::Sha2_256, bytes);
            cids.insert(name, block.cid(codec));
            blocks.insert(name, block);
        }
        front.put(blocks.iter().filter(|(name, _)| **name != Name::Late).map(|(_, block)| block).collect());
        cids.insert(Name::LeftV0, Cid::v0(*blocks[&Name::Left].multihash()).unwrap());
        cids.insert(Name::Identity, Cid::from_bytes(b"\x01\x55\x00\x05hello").unwrap());
        let right = blocks[&Name::Right].bytes();
        let inlined = [&[1, 0x70, 0, u8::try_from(right.len()).unwrap()][..], right].concat();
        cids.insert(Name::Inlined, Cid::from_bytes(&inlined).unwrap());
        Self { front, rules, blocks, cids }
    }

    fn run(&self, steps: &[Step]) -> Vec<String> {
        steps.iter().flat_map(|step| self.step(*step)).collect()
    }

    fn step(&self, step: Step) -> Vec<String> {
        let Self { front, rules, blocks, cids } = self;
        let is_rpc = front.view() == View::Rpc;
        match step {
            Step::Native(steps) if *rules == Rules::Native => self.run(steps),
            Step::Kubo(steps) if *rules == Rules::Kubo => self.run(steps),
            Step::Rpc(steps) if is_rpc => self.run(steps),
            Step::Native(_) | Step::Kubo(_) | Step::Rpc(_) => Vec::new(),
            Step::Put(name) => {
                front.put(vec![&blocks[&name]]);
                Vec::new()
            }
            Step::Add(root, extent, name, said) => {
                let said = if is_rpc && said == Said::AlreadyPinned { Said::Pinned } else { said };
                compare(step, &front.add(&cids[&root], extent, name), |found| *found == said)
            }
            Step::Remove(root, removal, said) => {
                compare(step, &front.remove(&cids[&root], removal), |found| *found == said)
            }
            Step::List(pins) => {
                let all = front.list();
                // Pins of earlier scenarios stay.
                let own =
                    all.iter().filter_map(|(root, extent, name)| Some((self.name(root)?, *extent, name.as_str())));
                compare(step, &sorted(own), |found| self.listed(pins).iter().eq(found))
            }
            Step::Covering(block, roots) => {
                let roots: BTreeSet<_> = roots.iter().map(|root| Some(self.spelled(*root))).collect();
                let found = sorted(front.covering(&cids[&block]).iter().map(|root| self.name(root)));
                compare(step, &found, |found| match &found[..] {
                    [one] if is_rpc => roots.contains(one),
                    all => roots.iter().eq(all),
                })
            }
            Step::GcKeeps(kept) => {
                front.collect();
                let present = front.present(blocks.keys().map(|name| cids[name].clone()).collect());
                let found = sorted(blocks.keys().filter(|name| present.contains(&cids[name])));
                compare(step, &found, |found| *found == sorted(kept.iter()))
            }
        }
    }

    /// Pins of the table as the front end has to list them.
    fn listed(&self, pins: &[(Name, PinExtent, &'static str)]) -> BTreeSet<(Name, PinExtent, &'static str)> {
        let mut listed = BTreeSet::new();
        for &(root, extent, name) in pins {
            if self.front.view() == View::Rpc {
                listed.retain(|&(older_root, older_extent, _)| (older_root, older_extent) != (root, extent));
            }
            listed.insert((self.spelled(root), extent, name));
        }
        listed
    }

    fn spelled(&self, root: Name) -> Name {
        if root == Name::LeftV0 && self.front.view() == View::Merged { Name::Left } else { root }
    }

    fn name(&self, cid: &Cid) -> Option<Name> {
        self.cids.iter().find(|(_, known)| *known == cid).map(|(name, _)| *name)
    }
}

fn compare<T: Debug>(step: Step, found: &T, is_right: impl Fn(&T) -> bool) -> Vec<String> {
    if is_right(found) { Vec::new() } else { vec![format!("{step:?} found {found:?}")] }
}

fn sorted<T: Ord>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut items: Vec<T> = items.collect();
    items.sort();
    items
}

/// A link of a dag-pb node, with an empty name and the size 0.
fn dag_pb_link(child: &Cid) -> Vec<u8> {
    let cid = child.to_bytes();
    let length = u8::try_from(cid.len()).unwrap();
    [&[0x12, length + 6, 0x0a, length][..], &cid, &[0x12, 0, 0x18, 0]].concat()
}

/// The blocks with their children, children first.
const DAG: &[(Name, &[Name])] = &[
    (Name::Leaf, &[]),
    (Name::Deep, &[]),
    (Name::Late, &[]),
    (Name::Shared, &[Name::Deep]),
    (Name::Left, &[Name::Leaf, Name::Shared]),
    (Name::Right, &[Name::Shared]),
    (Name::Holed, &[Name::Shared, Name::Late]),
];
