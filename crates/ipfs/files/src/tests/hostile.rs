use blockraft_blocks::{Block, Cid, Codec, HashCode};
use futures::TryStreamExt;
use proptest::prelude::*;

use crate::cat::{CatError, cat};
use crate::dag::dag_pb::{PbLink, PbNode};
use crate::dag::unixfs::{UnixFs, UnixFsKind};
use crate::list::list;
use crate::missing::{MissingBlockSearchLimits, missing};
use crate::resolve::open;
use crate::tests::store::{Counted, SMALL, run};
use crate::walk::visits;

#[test]
fn a_lie_about_sizes_ends_a_read_behind_the_right_bytes_and_for_good() {
    run(async {
        let store = Counted::new();
        let leaf = Block::hash(HashCode::Sha2_256, &b"right"[..]);
        let wrong = Block::hash(HashCode::Sha2_256, &b"longer than said"[..]);
        let link = |block: &Block| PbLink { name: None, cid: block.cid(Codec::RAW), size: Some(5) };
        let message = UnixFs { file_size: Some(15), block_sizes: vec![5, 5, 5], ..UnixFs::new(UnixFsKind::File) };
        let links = vec![link(&leaf), link(&wrong), link(&leaf)];
        let root = Block::hash(HashCode::Sha2_256, PbNode { links, data: Some(message.encode().into()) }.encode());
        for block in [&leaf, &wrong, &root] {
            store.put(block).await;
        }
        let mut file = cat(&store, root.cid(Codec::DAG_PB), 0..u64::MAX);
        assert_eq!(file.try_next().await.unwrap().unwrap(), "right");
        assert!(matches!(file.try_next().await, Err(CatError::File(_))));
        assert!(file.try_next().await.unwrap().is_none());
    });
}

#[test]
fn a_small_dag_with_endless_paths_is_searched_once() {
    run(async {
        let store = Counted::new();
        let mut cid = store.add(b"x", SMALL).await.cid;
        for _ in 0..100 {
            let links = vec![PbLink { name: None, cid, size: None }; 2];
            let node = Block::hash(HashCode::Sha2_256, PbNode { links, data: None }.encode());
            store.put(&node).await;
            cid = node.cid(Codec::DAG_PB);
        }
        assert_eq!(missing(&store, &[cid], MissingBlockSearchLimits::default()).await.unwrap().present, 101);
    });
}

proptest! {
    #[test]
    fn blocks_of_any_bytes_end_every_read(
        bodies in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..60), 1..4),
        kind in 0..6_u8,
        codec in prop::sample::select(vec![Codec::RAW, Codec::DAG_PB, Codec::DAG_CBOR, Codec::DAG_JSON, Codec(0x99)]),
    ) {
        run(async {
            let store = Counted::new();
            let mut links: Vec<PbLink> = Vec::new();
            for body in &bodies {
                let block = Block::hash(HashCode::Sha2_256, body.clone());
                store.put(&block).await;
                links.push(PbLink { name: Some(body.clone().into()), cid: block.cid(codec), size: None });
            }
            // A message with a kind alone, and bytes behind.
            let data = [&[8, kind], bodies[0].as_slice()].concat();
            let node = Block::hash(HashCode::Sha2_256, PbNode { links: links.clone(), data: Some(data.into()) }.encode());
            store.put(&node).await;
            let cids = links.into_iter().map(|link| link.cid).chain([node.cid(Codec::DAG_PB)]);
            for cid in cids.collect::<Vec<Cid>>() {
                // Whatever comes out, every read ends without a panic.
                let _ = open(&store, &cid).await;
                let _ = cat(&store, cid.clone(), 0..u64::MAX).try_collect::<Vec<_>>().await;
                let _ = list(&store, cid.clone()).try_collect::<Vec<_>>().await;
                let _ = visits(&store, vec![cid.clone()], Default::default()).try_collect::<Vec<_>>().await;
                let _ = missing(&store, &[cid], MissingBlockSearchLimits::default()).await;
            }
        });
    }
}
