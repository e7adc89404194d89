use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::Ordering;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use proptest::prelude::*;

use crate::access::BlockAccess;
use crate::dag::car::{CarEncoder, CarOptions};
use crate::dag::links::{LinksLimits, links};
use crate::export::{ExportError, ExportedCidSet, export, export_large};
use crate::import::{ImportError, ImportSummary, import};
use crate::missing::{MissingBlockSearchError, MissingBlockSearchLimits, missing};
use crate::tests::store::{Counted, SMALL, run};
use crate::writing::{WriteProgress, Written};

proptest! {
    #[test]
    fn a_cut_file_is_refused_and_a_second_import_of_the_whole_one_completes_the_dag(
        bytes in prop::collection::vec(any::<u8>(), 1..400),
        cut in any::<prop::sample::Index>(),
    ) {
        run(async {
            let source = Counted::new();
            let root = source.add(&bytes, SMALL).await.cid;
            let mut car = Vec::new();
            let exported = export(&source, vec![root.clone()], &mut car, &|_| {}).await.unwrap();
            prop_assert_eq!(exported.bytes, car.len() as u64);
            prop_assert_eq!(exported.blocks, source.count().await);

            let target = Counted::new();
            let cut = cut.index(car.len());
            let imported = import(&target, &car[..cut], CarOptions::default(), &|_| {}).await;
            let stored = target.count().await;
            let limits = MissingBlockSearchLimits::default();
            match imported {
                // A file that is cut between two blocks looks complete. Only the DAG reveals the truncation.
                Ok(imported) => {
                    prop_assert_eq!(imported.written.blocks(), stored);
                    let found = missing(&target, &imported.roots, limits).await.unwrap();
                    prop_assert!(!found.missing.is_empty());
                }
                Err(error) => {
                    prop_assert!(matches!(error, ImportError::Car(_)), "{:?}", error);
                    let name = *root.multihash().unwrap();
                    prop_assert_eq!(target.has_blocks(&[name]).await.unwrap(), [false]);
                }
            }

            let imported = import(&target, &car[..], CarOptions::default(), &|_| {}).await.unwrap();
            prop_assert_eq!(&imported.roots, std::slice::from_ref(&root));
            prop_assert_eq!((imported.written.present, imported.written.blocks()), (stored, exported.blocks));
            let found = missing(&target, &imported.roots, limits).await.unwrap();
            prop_assert_eq!((found.present, found.missing), (exported.blocks, vec![]));
            Ok(())
        })?;
    }
}

#[test]
fn a_missing_block_is_named_by_the_search_and_ends_an_export() {
    run(async {
        let store = Counted::new();
        let root = store.add(&[b'a'; 5].into_iter().chain(0..95).collect::<Vec<u8>>(), SMALL).await.cid;
        let leaf = Block::hash(HashCode::Sha2_256, &b"aaaaa"[..]).cid(Codec::RAW);
        store.remove(leaf.multihash().unwrap()).await;
        let found = missing(&store, std::slice::from_ref(&root), MissingBlockSearchLimits::default()).await.unwrap();
        assert_eq!((found.missing, found.present), (vec![leaf.clone()], store.count().await));
        let exported = export(&store, vec![root.clone()], Vec::new(), &|_| {}).await;
        assert!(matches!(exported, Err(ExportError::Absent(absent)) if absent.cid == leaf));

        let limits = MissingBlockSearchLimits { blocks_max: 10, ..MissingBlockSearchLimits::default() };
        let found = missing(&store, &[root], limits).await;
        assert!(matches!(found, Err(MissingBlockSearchError::TooLarge { blocks_max: 10 })), "{found:?}");
    });
}

/// A file with the blocks in this order.
fn car_of(roots: &[Cid], blocks: &[Block]) -> Vec<u8> {
    let (mut encoder, header) = CarEncoder::begin(roots);
    let mut car = header.to_vec();
    for block in blocks {
        let pieces = encoder.section(&block.cid(Codec::RAW), block.bytes().clone());
        pieces.iter().for_each(|piece| car.extend_from_slice(piece));
    }
    car
}

#[test]
fn blocks_before_a_wrong_one_are_stored_but_for_sixteen_roots_and_the_position_is_named() {
    run(async {
        let blocks: Vec<Block> = (0..20_u8).map(|n| Block::hash(HashCode::Sha2_256, vec![n; 1 << 18])).collect();
        let names: Vec<Cid> = blocks.iter().map(|block| block.cid(Codec::RAW)).collect();
        for (roots, stored) in [(0, 19), (1, 18), (20, 3)] {
            let mut car = car_of(&names[..roots], &blocks);
            *car.last_mut().unwrap() ^= 1;
            let store = Counted::new();
            let imported = import(&store, &car[..], CarOptions::default(), &|_| {}).await;
            assert!(matches!(imported, Err(ImportError::Verify(_))), "{imported:?}");
            assert_eq!(store.count().await, stored, "{roots} roots");
        }
    });
}

#[test]
fn wherever_an_import_breaks_off_no_root_lacks_blocks() {
    run(async {
        let source = Counted::new();
        let bytes: Vec<u8> = (0..1_250_u32).flat_map(u32::to_le_bytes).collect();
        let outer = source.add(&bytes, SMALL).await.cid;
        let block = source.get_blocks(&[*outer.multihash().unwrap()]).await.unwrap().remove(0).unwrap();
        let inner = links(outer.codec(), block.bytes(), LinksLimits::default()).unwrap().remove(0);
        let roots = [outer, inner];
        let mut car = Vec::new();
        export(&source, roots.to_vec(), &mut car, &|_| {}).await.unwrap();

        let names = roots.each_ref().map(|root| *root.multihash().unwrap());
        let mut seen = Vec::new();
        for puts_max in 0.. {
            let target = Counted { puts_max, ..Counted::new() };
            let imported = import(&target, &car[..], CarOptions::default(), &|_| {}).await;
            let are_there = target.has_blocks(&names).await.unwrap();
            for (root, _) in roots.iter().zip(&are_there).filter(|(_, is_there)| **is_there) {
                let found =
                    missing(&target, std::slice::from_ref(root), MissingBlockSearchLimits::default()).await.unwrap();
                assert!(found.missing.is_empty(), "after {puts_max} puts");
            }
            seen.push(are_there);
            if imported.is_ok() {
                break;
            }
        }
        assert!(seen.len() > 5, "{seen:?}");
        seen.dedup();
        assert_eq!(seen, [[false, false], [false, true], [true, true]]);
    });
}

#[test]
fn a_root_that_a_file_repeats_is_counted_as_often() {
    run(async {
        let blocks = ["root", "leaf", "root"].map(|text| Block::hash(HashCode::Sha2_256, text));
        let roots = vec![blocks[0].cid(Codec::RAW), blocks[0].cid(Codec::CBOR)];
        let heard = Mutex::new(WriteProgress::default());
        let watch = |progress| *heard.lock().unwrap() = progress;
        let store = Counted::new();
        let imported = import(&store, &car_of(&roots, &blocks)[..], CarOptions::default(), &watch).await.unwrap();
        assert_eq!(imported, ImportSummary { roots, written: Written { created: 2, present: 1, bytes: 12 } });
        assert_eq!(heard.into_inner().unwrap(), WriteProgress { blocks: 3, bytes: 12 });
        assert_eq!(store.puts.load(Ordering::Relaxed), 2);
    });
}

#[test]
fn small_blocks_share_requests() {
    run(async {
        let blocks: Vec<Block> =
            (0..20_000_u32).map(|n| Block::hash(HashCode::Sha2_256, n.to_le_bytes().to_vec())).collect();
        let car = car_of(&[blocks[0].cid(Codec::RAW)], &blocks);
        let store = Counted::new();
        let imported = import(&store, &car[..], CarOptions::default(), &|_| {}).await.unwrap();
        assert_eq!(imported.written.created, 20_000);
        assert!(store.puts.load(Ordering::Relaxed) < 200, "{:?}", store.puts);
    });
}

/// A list of links in dag-json.
fn node_of(children: &[Cid]) -> Block {
    let children: Vec<String> = children.iter().map(|cid| format!(r#"{{"/":"{cid}"}}"#)).collect();
    Block::hash(HashCode::Sha2_256, format!("[{}]", children.join(",")))
}

#[test]
fn an_inner_root_is_put_before_the_outer_one_in_any_order_of_the_file() {
    run(async {
        let inner = node_of(&[]);
        let middle = node_of(&[inner.cid(Codec::DAG_JSON)]);
        let outer = node_of(&[middle.cid(Codec::DAG_JSON)]);
        let roots = [outer.cid(Codec::DAG_JSON), inner.cid(Codec::DAG_JSON)];
        let names = [*inner.multihash(), *outer.multihash()];
        let blocks = [inner, middle, outer];
        for order in [[0_usize, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            let car = car_of(&roots, &order.map(|index| blocks[index].clone()));
            let store = Counted { puts_max: 2, ..Counted::new() };
            import(&store, &car[..], CarOptions::default(), &|_| {}).await.unwrap_err();
            assert_eq!(store.has_blocks(&names).await.unwrap(), [true, false], "{order:?}");
        }
    });
}

#[test]
fn raw_leaves_do_not_count_for_the_limit_of_a_search() {
    run(async {
        let store = Counted::new();
        let leaves: Vec<Block> =
            (0..3_000_u32).map(|n| Block::hash(HashCode::Sha2_256, n.to_le_bytes().to_vec())).collect();
        let names: Vec<Cid> = leaves.iter().map(|leaf| leaf.cid(Codec::RAW)).collect();
        let root = node_of(&names);
        store.put(&root).await;
        store.put_blocks(leaves[1..].to_vec()).await.unwrap();
        let limits = MissingBlockSearchLimits { blocks_max: 1, ..MissingBlockSearchLimits::default() };
        let found = missing(&store, &[root.cid(Codec::DAG_JSON)], limits).await.unwrap();
        assert_eq!((found.present, found.missing), (3_000, vec![names[0].clone()]));
    });
}

#[derive(Default)]
struct Record {
    names: BTreeSet<Vec<u8>>,
    asked: u64,
}

impl ExportedCidSet for Record {
    fn insert(&mut self, cid: &Cid) -> std::io::Result<bool> {
        self.asked += 1;
        Ok(self.names.insert(cid.to_bytes()))
    }
}

#[test]
fn a_large_export_forgets_blocks_and_still_writes_each_once() {
    run(async {
        let mut blocks: Vec<Block> =
            (0..9_000_u32).map(|n| Block::hash(HashCode::Sha2_256, n.to_le_bytes().to_vec())).collect();
        let names: Vec<Cid> = blocks.iter().map(|leaf| leaf.cid(Codec::RAW)).collect();
        let shared = node_of(&names);
        let last = node_of(&[]);
        let roots = [&shared, &shared, &last].map(|node| node.cid(Codec::DAG_JSON));
        blocks.extend([shared, last]);
        let store = Counted::new();
        store.put_blocks(blocks).await.unwrap();

        let mut expected = Vec::<u8>::new();
        let mut car = Vec::<u8>::new();
        let mut record = Record::default();
        export(&store, roots.to_vec(), &mut expected, &|_| {}).await.unwrap();
        let exported = export_large(&store, roots.to_vec(), &mut car, &mut record, &|_| {}).await.unwrap();
        assert!(car == expected);
        assert_eq!((exported.blocks, record.asked), (9_002, 9_003), "the shared node comes again, without its leaves");
    });
}

#[test]
fn an_export_has_a_block_under_both_of_its_cids() {
    run(async {
        let store = Counted::new();
        let empty = Block::hash(HashCode::Sha2_256, &b"\x0a\x02\x08\x01"[..]);
        let v0 = Cid::v0(*empty.multihash()).unwrap();
        let v1 = empty.cid(Codec::DAG_PB);
        let root = node_of(&[v0.clone(), v1, v0]);
        let roots = vec![root.cid(Codec::DAG_JSON)];
        store.put_blocks(vec![empty, root]).await.unwrap();
        let small = export(&store, roots.clone(), Vec::new(), &|_| {}).await.unwrap();
        let large = export_large(&store, roots, Vec::new(), &mut Record::default(), &|_| {}).await.unwrap();
        assert_eq!((small.blocks, large), (3, small));
    });
}
