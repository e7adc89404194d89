//! The state of large walks, in memory and in temporary files.

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use bytes::Bytes;

use crate::cid_map::CidMap;
use crate::link_stack::LinkStack;
use crate::memory_budget::MemoryBudget;

fn cid(number: u64) -> Cid {
    Block::hash(HashCode::Sha2_256, number.to_string()).cid(Codec::RAW)
}

#[test]
fn a_map_without_spare_memory_keeps_the_smallest_numbers_in_files() {
    let budget = MemoryBudget::new(0);
    let cids = Vec::from_iter((0..4_000).map(cid));
    let mut map = CidMap::new(&budget);
    for (number, before) in [(5, None), (7, Some(5)), (3, Some(5))] {
        assert!(cids.iter().all(|cid| map.set_min(cid, number).unwrap() == before), "{number}");
    }
    assert!(cids.iter().all(|cid| map.get(cid).unwrap() == Some(3)));
    assert_eq!((map.get(&cid(4_000)).unwrap(), budget.used()), (None, 64 << 10));
    drop(map);
    assert_eq!(budget.used(), 0);
}

#[test]
fn a_stack_keeps_its_order_while_it_grows_and_shrinks_through_its_file() {
    let mut stack = LinkStack::default();
    let mut expected = Vec::<(Cid, Bytes, u64)>::new();
    for (pushes, pops) in [(1_000, 600), (900, 100), (10, 1_210)] {
        for number in 0..pushes {
            let link = (cid(number), vec![number as u8; 1_000].into(), number);
            stack.push(&link.0, &[number as u8; 1_000], number).unwrap();
            expected.push(link);
        }
        for _ in 0..pops {
            assert_eq!(stack.pop().unwrap(), expected.pop());
        }
    }
    assert_eq!((stack.pop().unwrap(), expected.len()), (None, 0));
}
