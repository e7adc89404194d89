//! The group `names`, which is a `StateLogic` over `Flatfs` that ignores codecs, and its backup.
//!
//! For N from 0 to 299, the name `nN` has the text of N modulo 200, unless N is a multiple of 7. Every member took a
//! snapshot after N = 220. One more block has no name.
#![allow(dead_code, clippy::print_stdout, reason = "only the types of the included program are used")]

include!("../../programs/block-state/main.rs");

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use blockraft_raft::{Builder, Network};
use blockraft_raft_blocks::{BlocksWithState, Bytes, CidStore};
use futures::future::join_all;

use crate::stored::cid_blocks::sample::{BlockMap, differences_in};
use crate::stored::groups::hosts::{Hosts, builder};

#[tokio::test]
async fn the_names_group_of_fb72db49_keeps_its_state_and_blocks() {
    let hosts = Hosts::unpack();
    let mut texts = released_texts();
    let start = |id| hosts.start_member(id, "names", open);
    let mut nodes = join_all([1, 2].map(start)).await;
    for node in &nodes {
        assert_eq!(differences(node, &texts).await, [""; 0]);
    }

    // Only this name has its text, so the block is deleted too.
    nodes[0].execute(Command::Remove("n150".to_owned())).await.unwrap();
    texts.remove("n150");
    let text = Bytes::from("after the upgrade");
    nodes[1].execute_with(Command::Set("new".to_owned()), [(raw_cid(&text), text.clone())]).await.unwrap();
    texts.insert("new".to_owned(), text);

    nodes.push(start(3).await);
    for node in &nodes {
        assert_eq!(differences(node, &texts).await, [""; 0]);
    }
    let comparison = nodes[2].compare_replicas().await.unwrap();
    assert!(comparison.all_equal() && comparison.members.len() == 3, "{comparison:?}");
    join_all(nodes.iter().map(RaftNode::shutdown)).await;
}

#[tokio::test]
async fn the_names_backup_of_fb72db49_restores_its_state_and_blocks() {
    let hosts = Hosts::unpack();
    let archive = hosts.archive.path();
    let restored = open(4, &archive.join("restored")).members("4=restored:1").transport(Network::new());
    let node = restored.bootstrap_from(archive.join("names.backup")).start().await.unwrap();
    assert_eq!(differences(&node, &released_texts()).await, [""; 0]);
    node.shutdown().await;
}

/// The negative control.
#[tokio::test]
async fn a_block_that_all_stores_of_fb72db49_have_lost_and_a_removed_name_are_found() {
    let hosts = Hosts::unpack();
    // It was put before the snapshots, so no replay restores it.
    let lost = raw_cid(&text(150));
    for id in 1..=3 {
        let group = hosts.archive.path().join(format!("data-{id}/group-names-member-{id}"));
        open_store(&group).delete_many(&[lost]).await.unwrap();
    }
    let nodes = join_all([1, 2, 3].map(|id| hosts.start_member(id, "names", open))).await;
    // The name `n202` keeps the block.
    nodes[0].execute(Command::Remove("n2".to_owned())).await.unwrap();

    let expected = ["name/n2".to_owned(), format!("use/{}/n2", raw_cid(&text(2))), lost.to_string()];
    assert_eq!(differences(&nodes[0], &released_texts()).await, expected);
    join_all(nodes.iter().map(RaftNode::shutdown)).await;
}

fn open(id: u64, group: &Path) -> Builder<NamedBlocks> {
    let raft = group.join("raft");
    let blocks = CidBlocks::on_disk(open_store(group), RedbTable::open(raft.join("blocks.redb")).unwrap()).unwrap();
    builder(id, blocks.with_state(), &raft)
}

fn open_store(group: &Path) -> Flatfs {
    // With the default reserve, puts would depend on the machine's free space.
    Flatfs::open(group.join("store")).unwrap().with_reserve(0)
}

/// The keys of the state, and then the CIDs of the blocks, in which a member differs from one with these named texts.
async fn differences(node: &RaftNode<NamedBlocks>, texts: &BTreeMap<String, Bytes>) -> Vec<String> {
    let mut entries = BTreeSet::new();
    let mut blocks = BlockMap::from([(raw_cid(UNNAMED), Bytes::from(UNNAMED))]);
    for (name, text) in texts {
        let cid = raw_cid(text);
        entries.insert((format!("name/{name}").into_bytes(), cid.to_bytes()));
        entries.insert((format!("use/{cid}/{name}").into_bytes(), Vec::new()));
        blocks.insert(cid, text.clone());
    }
    assert!(node.read(|app| app.blocks().ignores_codecs()).await.unwrap());
    let stored: BTreeSet<_> = node.read(|app| app.state().scan("").collect()).await.unwrap();
    let keys = stored.symmetric_difference(&entries).map(|(key, _)| String::from_utf8_lossy(key).into_owned());
    keys.chain(differences_in(node, NamedBlocks::blocks, &blocks).await.iter().map(Cid::to_string)).collect()
}

fn released_texts() -> BTreeMap<String, Bytes> {
    let numbers = (0..300_u32).filter(|number| !number.is_multiple_of(7));
    numbers.map(|number| (format!("n{number}"), text(number % 200))).collect()
}

fn text(number: u32) -> Bytes {
    format!("text {number}\n").repeat(if number == 1 { 20_000 } else { 1 }).into()
}

fn raw_cid(bytes: &[u8]) -> Cid {
    cid_of(0x55, bytes)
}

type NamedBlocks = BlocksWithState<Names, Flatfs>;

const UNNAMED: &[u8] = b"a block without a name";
