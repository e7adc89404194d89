//! Which small blocks ride in the log.

use std::fs;

use blockraft_blocks::{Block, HashCode};
use blockraft_client::{Client, ClientConfig, UnknownOutcomePolicy};

use crate::harness::SingleNode;

/// How many of 60 blocks of 1,000 bytes in one request go beside the log of a node with these settings.
async fn blocks_beside_the_log(settings: &str) -> u64 {
    let mut node = SingleNode::start();
    node.terminate();
    let data = node.dir().join("blockraft-data");
    fs::write(data.join("blockraft.toml"), settings).unwrap();
    node.start_again();
    let client = Client::connect(ClientConfig::load(&data.join("client")).unwrap()).await.unwrap();
    let blocks = (0..60).map(|number| Block::hash(HashCode::Sha2_256, vec![number; 1_000])).collect();
    let outcomes = client.put_many(blocks, UnknownOutcomePolicy::default()).await;
    assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
    let status = node.run(&["status", "--json"]).objects();
    status[0]["put_times"]["copies"]["count"].as_u64().unwrap()
}

#[tokio::test]
async fn the_setting_inline_under_load_keeps_many_small_blocks_in_the_log() {
    assert_eq!(blocks_beside_the_log("").await, 60);
    assert_eq!(blocks_beside_the_log("inline_under_load = true").await, 0);
}
