use std::fmt::Debug;

use blockraft_blocks::{Block, Cid};
use bytes::Bytes;
use proptest::prelude::*;

use crate::dag::directory::{DirectoryLookup, Listing};
use crate::dag::file::FileReader;
use crate::dag::hamt;
use crate::dag::path::{ContentPath, PathResolver};
use crate::dag::step::Step;
use crate::dag::tests::store::{Store, link};
use crate::dag::unixfs::{UnixFs, UnixFsKind};

/// A node with links to earlier nodes, by position.
#[derive(Clone, Debug)]
struct Node {
    message: UnixFs,
    links: Vec<(Bytes, prop::sample::Index)>,
}

fn message() -> impl Strategy<Value = UnixFs> {
    let kinds = [UnixFsKind::File, UnixFsKind::Raw, UnixFsKind::Directory, UnixFsKind::HamtShard, UnixFsKind::Symlink];
    let size = prop_oneof![0..4_u64, Just(u64::MAX)];
    let fanout = prop::sample::select(vec![0, 1, 8, 16, 256, 1024, 2048, u64::MAX]);
    let parts = (prop::sample::select(kinds.to_vec()), "[a-c]{0,2}", size.clone(), prop::collection::vec(size, 0..4));
    (parts, fanout).prop_map(|((kind, data, file_size, block_sizes), fanout)| {
        let data = Some(data.into());
        let file_size = Some(file_size);
        let fanout = Some(fanout);
        UnixFs { data, file_size, block_sizes, fanout, hash_type: Some(0x22), ..UnixFs::new(kind) }
    })
}

fn node() -> impl Strategy<Value = Node> {
    let in_bucket = format!("{:02X}a", hamt::hash(b"a") >> 56);
    let names = ["", "a", "/", "00", "0", "FF", "..", &in_bucket].map(|name| Bytes::copy_from_slice(name.as_bytes()));
    let link = (prop::sample::select(names.to_vec()), any::<prop::sample::Index>());
    (message(), prop::collection::vec(link, 0..4)).prop_map(|(message, links)| Node { message, links })
}

/// Steps until the end, an error, or a thousand results.
fn exhaust<M, T, E: Debug>(
    store: &Store,
    machine: &mut M,
    step: impl Fn(&mut M) -> Result<Step<Option<T>>, E>,
    give: impl Fn(&mut M, &Block),
) {
    for _ in 0..1_000 {
        match step(machine) {
            Ok(Step::Need(cids)) => cids.iter().for_each(|cid| give(machine, store.get(cid))),
            Ok(Step::Ready(Some(_))) => {}
            Ok(Step::Ready(None)) | Err(_) => return,
        }
    }
}

proptest! {
    #[test]
    fn no_dag_makes_a_read_panic(nodes in prop::collection::vec(node(), 1..12), ahead in 0..4_usize) {
        let mut store = Store::default();
        let mut cids: Vec<Cid> = vec![store.put_raw(b""), store.put_raw(b"a"), store.put_raw(b"abc")];
        for Node { message, links } in nodes {
            let links = links.into_iter().map(|(name, to)| link(name, to.get(&cids))).collect();
            cids.push(store.put(&message, links));
        }
        for cid in cids {
            let mut reader = FileReader::new(cid.clone(), 1..u64::MAX).with_blocks_ahead(ahead);
            exhaust(&store, &mut reader, FileReader::step, FileReader::give);
            let mut listing = Listing::new(cid.clone()).with_blocks_ahead(ahead);
            exhaust(&store, &mut listing, Listing::step, Listing::give);
            exhaust(&store, &mut DirectoryLookup::new(cid.clone(), "a"), DirectoryLookup::step, DirectoryLookup::give);
            let path: ContentPath = format!("{cid}/a/a").parse().unwrap();
            let step = |resolver: &mut PathResolver| resolver.step().map(|step| match step {
                Step::Need(cids) => Step::Need(cids),
                Step::Ready(_) => Step::Ready(None::<Cid>),
            });
            exhaust(&store, &mut PathResolver::new(path), step, PathResolver::give);
        }
    }
}
