use std::collections::BTreeMap;
use std::slice::from_ref;

use blockraft_blocks::{Block, Cid, Codec, HashCode, Multihash};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::dag::dag_cbor;
use crate::dag::links::{ReadLinksError, links};
use crate::dag::value::Value;
use crate::dag::walk::{
    DagScope, DagWalk, DuplicatePolicy, UnknownCodecPolicy, VisitedBlock, WalkError, WalkLimits, WalkOptions,
};

type Store = BTreeMap<Multihash, Block>;

/// Adds a node with links to `children`, and some bytes of its own.
fn node(store: &mut Store, name: u8, children: &[Cid]) -> Cid {
    let links = children.iter().cloned().map(Value::from);
    let value = Value::List([Value::Integer(name.into())].into_iter().chain(links).collect());
    let block = Block::hash(HashCode::default(), dag_cbor::encode(&value).unwrap());
    store.insert(*block.multihash(), block.clone());
    block.cid(Codec::DAG_CBOR)
}

/// Walks with responses in random order: `schedule` chooses which of the outstanding blocks comes next.
fn walk(store: &Store, roots: &[Cid], options: WalkOptions, schedule: &[usize]) -> Result<Vec<Cid>, WalkError> {
    let mut walk = DagWalk::new(roots.to_vec(), options);
    let mut outstanding = Vec::new();
    let mut visited = Vec::new();
    let mut schedule = schedule.iter().copied().cycle();
    while !walk.is_done() {
        outstanding.extend(walk.wanted());
        assert!(outstanding.len() <= options.parallel + 1);
        if !outstanding.is_empty() {
            let multihash = outstanding.swap_remove(schedule.next().unwrap_or_default() % outstanding.len());
            match store.get(&multihash) {
                Some(block) => walk.supply(block.clone()),
                None => walk.mark_missing(multihash),
            }
        }
        while let Some(visit) = walk.next_visit()? {
            match visit {
                VisitedBlock::Block { cid, block, links: found, .. } => {
                    assert_eq!(cid.multihash(), Some(block.multihash()));
                    if options.scope == DagScope::All && options.unknown_codecs == UnknownCodecPolicy::Refused {
                        assert_eq!(found, links(cid.codec(), block.bytes(), options.links).unwrap());
                    }
                    visited.push(cid);
                }
                VisitedBlock::Missing { cid, .. } => visited.push(cid),
            }
        }
    }
    Ok(visited)
}

/// Depth first, by recursion: what the walk has to equal.
fn expected(store: &Store, cid: &Cid, repeats: DuplicatePolicy, visited: &mut Vec<Cid>) {
    if repeats == DuplicatePolicy::Skipped && visited.contains(cid) {
        return;
    }
    visited.push(cid.clone());
    let Some(block) = store.get(cid.multihash().unwrap()) else { return };
    let Value::List(list) = dag_cbor::decode(block.bytes()).unwrap() else { panic!("no list") };
    list.iter().filter_map(Value::as_link).for_each(|cid| expected(store, cid, repeats, visited));
}

proptest! {
    #[test]
    fn the_order_depends_on_the_dag_alone(
        graph in vec(vec(any::<prop::sample::Index>(), 0..5), 1..14),
        lost in any::<prop::sample::Index>(),
        schedule in vec(any::<usize>(), 1..20),
        parallel in 1..8usize,
        ahead_bytes in 0..2000usize,
    ) {
        let mut store = Store::new();
        let mut nodes = Vec::<Cid>::new();
        for (name, links) in graph.iter().enumerate() {
            let children: Vec<Cid> = links.iter().filter(|_| !nodes.is_empty()).map(|link| link.get(&nodes).clone()).collect();
            nodes.push(node(&mut store, name as u8, &children));
        }
        store.remove(lost.get(&nodes).multihash().unwrap());
        let root = nodes.last().unwrap();
        for repeats in [DuplicatePolicy::Skipped, DuplicatePolicy::Visited] {
            let mut order = Vec::new();
            expected(&store, root, repeats, &mut order);
            prop_assume!(order.len() < 5000);
            let options = WalkOptions { repeats, parallel, ahead_bytes, ..WalkOptions::default() };
            prop_assert_eq!(walk(&store, from_ref(root), options, &schedule).unwrap(), order);
        }
    }
}

#[test]
fn blocks_side_by_side_are_wanted_together() {
    let mut store = Store::new();
    let leaves: Vec<Cid> = (0..100).map(|name| node(&mut store, name, &[])).collect();
    let root = node(&mut store, 200, &leaves);
    let mut walk = DagWalk::new([root.clone()], WalkOptions { parallel: 20, ..WalkOptions::default() });
    assert_eq!(walk.wanted(), [*root.multihash().unwrap()]);
    assert_eq!(walk.wanted(), []);
    walk.supply(store[root.multihash().unwrap()].clone());
    assert!(matches!(walk.next_visit(), Ok(Some(VisitedBlock::Block { depth: 0, .. }))));
    let first: Vec<Multihash> = leaves.iter().take(20).map(|leaf| *leaf.multihash().unwrap()).collect();
    assert_eq!(walk.wanted(), first);
}

#[test]
fn a_walk_stops_at_roots_and_at_skipped_blocks() {
    let mut store = Store::new();
    let leaf = node(&mut store, 0, &[]);
    let middle = node(&mut store, 1, from_ref(&leaf));
    let root = node(&mut store, 2, &[middle.clone(), leaf.clone()]);
    let options = WalkOptions { scope: DagScope::Block, ..WalkOptions::default() };
    assert_eq!(walk(&store, &[root.clone(), leaf.clone()], options, &[0]).unwrap(), [root.clone(), leaf.clone()]);

    let mut walk = DagWalk::new([root.clone()], WalkOptions::default());
    walk.skip(&middle);
    walk.wanted();
    walk.supply(store[root.multihash().unwrap()].clone());
    walk.next_visit().unwrap();
    assert_eq!(walk.wanted(), [*leaf.multihash().unwrap()]);
}

#[test]
fn links_inside_of_identity_cids_are_followed() {
    let mut store = Store::new();
    let leaf = node(&mut store, 0, &[]);
    let value = dag_cbor::encode(&Value::List(vec![leaf.clone().into()])).unwrap();
    let inline = Cid::from_bytes(&[&[1, 0x71, 0, value.len() as u8], value.as_slice()].concat()).unwrap();
    assert_eq!(walk(&store, &[inline], WalkOptions::default(), &[0]), Ok(vec![leaf]));
}

#[test]
fn each_budget_ends_the_walk() {
    let mut store = Store::new();
    let leaf = node(&mut store, 0, &[]);
    let middle = node(&mut store, 1, from_ref(&leaf));
    let root = node(&mut store, 2, from_ref(&middle));
    let bytes: u64 = store.values().map(|block| block.bytes().len() as u64).sum();
    let with = |budgets| walk(&store, from_ref(&root), WalkOptions { budgets, ..WalkOptions::default() }, &[0]);

    let all = WalkLimits { depth: Some(2), blocks: Some(3), bytes: Some(bytes), links: Some(2) };
    assert_eq!(with(all).unwrap().len(), 3);
    let beyond = |cid: &Cid, of, budget| Err(WalkError::Budget { cid: Box::new(cid.clone()), of, budget });
    assert_eq!(with(WalkLimits { depth: Some(1), ..all }), beyond(&leaf, "links in depth", 1));
    assert_eq!(with(WalkLimits { blocks: Some(2), ..all }), beyond(&leaf, "blocks", 2));
    assert_eq!(with(WalkLimits { bytes: Some(bytes - 1), ..all }), beyond(&leaf, "bytes", bytes - 1));
    assert_eq!(with(WalkLimits { links: Some(1), ..all }), beyond(&middle, "links", 1));
    let options = WalkOptions { remembered_max: 2, ..WalkOptions::default() };
    assert_eq!(walk(&store, from_ref(&root), options, &[0]), Err(WalkError::Memory { remembered_max: 2 }));
}

#[test]
fn unknown_codecs_end_the_walk_or_count_as_leaves() {
    let block = Block::hash(HashCode::default(), "a git object");
    let cid = block.cid(Codec(0x78));
    let store = Store::from([(*block.multihash(), block)]);
    let source = ReadLinksError::UnknownCodec { codec: Codec(0x78) };
    let refused = Err(WalkError::Links { cid: Box::new(cid.clone()), source });
    assert_eq!(walk(&store, from_ref(&cid), WalkOptions::default(), &[0]), refused);
    let options = WalkOptions { unknown_codecs: UnknownCodecPolicy::Leaves, ..WalkOptions::default() };
    assert_eq!(walk(&store, from_ref(&cid), options, &[0]), Ok(vec![cid]));
}
