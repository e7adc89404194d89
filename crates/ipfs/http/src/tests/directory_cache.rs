//! The gateway reads a directory once for all its entries, and still makes every check.

use std::sync::Arc;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_files::dag::directory::DirectoryBuilder;
use blockraft_files::dag::entry::Entry;
use blockraft_files::dag::profile::UnixFsProfile;
use blockraft_files::internal::{DirectoryIndex, DirectoryNode, MemoryBudget};
use blockraft_node::{PinExtent, PinOptions, UnpinExtentFilter, UnpinOptions};

use crate::HttpConfig;
use crate::directory_cache::DirectoryCache;
use crate::tests::site::{SHARDED, SMALL, Site, read_car};

/// A directory with `index.html` and `files` numbered files. Each file contains its name.
async fn directory(site: &Site, profile: UnixFsProfile, files: usize) -> Cid {
    let names = (0..files).map(|number| format!("{number}.txt")).chain(["index.html".to_owned()]);
    let blocks: Vec<Block> = names.map(|name| Block::hash(HashCode::Sha2_256, name)).collect();
    let entry = |block: &Block| Entry { name: block.bytes().clone(), cid: block.cid(Codec::RAW), total_size: 1 };
    let entries = blocks.iter().map(entry).collect();
    site.put(blocks).await;
    site.add_directory(profile, entries).await.cid
}

/// The status of a request, and the number of blocks that it read.
async fn reads(site: &Site, path: &str) -> (u16, u64) {
    let before = site.access.node.gets();
    (site.get(path, &[]).await.status, site.access.node.gets() - before)
}

#[tokio::test]
async fn one_read_of_a_directory_serves_its_other_entries_and_its_index_page() {
    let site = Site::new().await;
    let root = directory(&site, SMALL, 20).await;
    assert_eq!(reads(&site, &format!("/ipfs/{root}/0.txt")).await, (200, 2));
    for name in ["0.txt", "7.txt", "19.txt", ""] {
        assert_eq!(reads(&site, &format!("/ipfs/{root}/{name}")).await, (200, 1), "{name}");
    }
    assert_eq!(reads(&site, &format!("/ipfs/{root}/20.txt")).await, (404, 0));
    assert_eq!(site.get(&format!("/ipfs/{root}/"), &[]).await.text(), "index.html");

    let car = site.get(&format!("/ipfs/{root}/7.txt?format=car"), &[]).await;
    assert_eq!(read_car(&car.body).1, [root, Block::hash(HashCode::Sha2_256, "7.txt").cid(Codec::RAW)]);
}

#[tokio::test]
async fn a_cached_shard_is_not_read_again_but_must_be_present_and_allowed() {
    let site = Site::new().await;
    let root = directory(&site, SHARDED, 60).await;
    let mut deepest = (String::new(), Vec::new());
    for name in (0..60).map(|number| format!("{number}.txt")) {
        let path = format!("/ipfs/{root}/{name}");
        assert_eq!(site.get(&path, &[]).await.text(), name);
        assert_eq!(reads(&site, &path).await, (200, 1));
        let passed = read_car(&site.get(&format!("{path}?format=car"), &[]).await.body).1;
        if deepest.1.len() < passed.len() {
            deepest = (path, passed);
        }
    }
    let (path, passed) = deepest;
    assert!(passed.len() >= 3, "no two names share a bucket");
    site.denylist.replace(format!("/ipfs/{}", passed[1]).parse().unwrap());
    assert_eq!(site.get(&path, &[]).await.status, 410);
    site.denylist.replace(Default::default());
    assert_eq!(reads(&site, &path).await, (200, 1));
    site.delete(&passed[1]).await;
    assert_eq!(site.get(&path, &[]).await.status, 404);
    site.delete(&root).await;
    assert_eq!(site.get(&format!("/ipfs/{root}"), &[]).await.status, 404);
}

#[tokio::test]
async fn a_cached_directory_stays_hidden_below_a_direct_pin() {
    let mut config = HttpConfig::new("1.2.3");
    config.public_shared = true;
    let site = Site::of(1, config).await;
    let root = site.add_text_files(&[("inner/a.txt", "text")]).await;
    let pins = site.access.node.pin_set();
    let path = format!("/ipfs/{root}/inner/absent.txt");
    let shared = |extent| PinOptions::new(extent).named("public/a");
    pins.add(&root, &shared(PinExtent::Recursive)).await.unwrap();
    assert_eq!(site.get(&path, &[]).await.status, 404);
    pins.remove(&root, &UnpinOptions::new(UnpinExtentFilter::Both).named("public/a")).await.unwrap();
    pins.add(&root, &shared(PinExtent::Direct)).await.unwrap();
    assert_eq!(site.get(&path, &[]).await.status, 401);
}

#[test]
fn the_cache_stays_within_its_part_of_the_memory_budget_and_keeps_what_is_used() {
    let decoded = |number: u8| {
        let mut builder = DirectoryBuilder::new(SMALL);
        let cid = Block::hash(HashCode::Sha2_256, "").cid(Codec::RAW);
        builder.add(Entry { name: vec![b'a' + number; 10_000].into(), cid, total_size: 0 }).unwrap();
        let built = builder.finish().unwrap();
        let node = DirectoryNode::root(built.cid);
        (Arc::new(DirectoryIndex::decode(&node, built.blocks[0].block.bytes()).unwrap()), node)
    };
    let cache = DirectoryCache::default();
    let budget = MemoryBudget::new(32 * 25_000);
    let directories: Vec<_> = (0..5).map(decoded).collect();
    for (index, node) in &directories {
        cache.insert(node, index, &budget);
        assert!(cache.get(&directories[0].1).is_some());
    }
    let kept: Vec<bool> = directories.iter().map(|(_, node)| cache.get(node).is_some()).collect();
    assert_eq!(kept, [true, false, false, false, true]);
    assert!((20_000..=25_000).contains(&budget.used()), "{} bytes", budget.used());

    let _transfers = budget.charge(budget.total());
    let (index, node) = decoded(5);
    cache.insert(&node, &index, &budget);
    assert!(cache.get(&node).is_none());
}
