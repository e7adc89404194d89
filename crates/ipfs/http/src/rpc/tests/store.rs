//! The store as a whole.

use std::sync::Arc;

use blockraft_blocks::{Block, Codec, HashCode, MemoryStore};
use serde_json::{Value, json};

use crate::rpc::tests::client::{serve, serve_from};

#[tokio::test]
async fn verify_names_a_block_without_a_good_copy_until_the_block_is_put_again() {
    let store = Arc::new(MemoryStore::new());
    let block = Block::hash(HashCode::Sha2_256, vec![7; 50_000]);
    let served = serve_from(Arc::clone(&store)).await;
    served.upload("block/put", &[("", &block.bytes()[..])]).await;
    assert!(store.damage(block.multihash()));
    let response = served.post("repo/verify").await;
    let text = String::from_utf8_lossy(&response.body);
    assert!(text.contains(&format!("block {} was corrupt", block.cid(Codec::RAW))), "{text}");
    assert!(!text.contains("validated"), "{text}");

    served.upload("block/put", &[("", &block.bytes()[..])]).await;
    assert_eq!(
        served.post("repo/verify").await.lines().last().unwrap()["Msg"],
        "verify complete, all blocks validated."
    );
}

#[tokio::test]
async fn the_store_is_measured_listed_verified_and_collected() {
    let served = serve().await;
    let keep = served.upload("block/put?pin=true", &[("", b"keep")]).await.json()["Key"].clone();
    let loose = served.upload("block/put", &[("", b"loose")]).await.json()["Key"].clone();
    let stat = served.post("repo/stat").await.json();
    assert_eq!((&stat["NumObjects"], &stat["RepoSize"]), (&json!(2), &json!(9)));
    assert!(["StorageMax", "RepoPath", "Version"].iter().all(|name| !stat[name].is_null()));
    let local = served.post("refs/local").await.lines();
    assert!([&keep, &loose].iter().all(|cid| local.iter().any(|line| line["Ref"] == **cid)));
    assert_eq!(
        served.post("repo/verify").await.lines().last().unwrap()["Msg"],
        "verify complete, all blocks validated."
    );

    assert_eq!(served.post("repo/gc").await.lines(), [json!({ "Key": { "/": loose } })]);
    assert_eq!(served.post("repo/gc").await.lines(), Vec::<Value>::new());
    assert_eq!(served.post("repo/stat").await.json()["NumObjects"], 1);
}
