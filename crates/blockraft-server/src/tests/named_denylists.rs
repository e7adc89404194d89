//! Tests of named denylists, and of lists that are stored as files.

use std::fs;

use blockraft_blocks::{Cid, Codec};
use blockraft_client::{CollectPurpose, Consistency};
use blockraft_member::settings_records::{PART_BYTES, PARTS};

use crate::cluster_settings::{ClusterSettingError, DENYLIST, deny, deny_in, get, named_denylists, set, unset};
use crate::tests::cluster_settings::{admin, block, lone, status};

const PUBLIC: &str = "http_denylist.public";

/// A list of two chunks, with the rule in the second.
fn large(rule: &str) -> String {
    format!("{}\n{rule}\n", "#".repeat(1 << 20))
}

#[tokio::test]
async fn a_refresh_lifts_no_takedown_of_another_list() {
    let (folder, [(_, own), (_, old), (_, new)]) = (tempfile::tempdir().unwrap(), ["own", "old", "new"].map(block));
    let server = lone(folder.path()).start().await.unwrap();
    let client = admin(&server).await;
    let denied = async || [status(&server, &own).await, status(&server, &old).await, status(&server, &new).await];
    set(&client, PUBLIC, &large(&old)).await.unwrap();
    assert_eq!(denied().await, [404, 410, 404]);

    let refreshed = large(&format!("!{own}\n{new}"));
    let outcomes = tokio::join!(set(&client, PUBLIC, &refreshed), deny(&client, &own));
    assert!(outcomes.0.is_ok() && outcomes.1.is_ok(), "{outcomes:?}");
    assert_eq!(denied().await, [410, 404, 410]);
    assert_eq!(named_denylists(&client).await.unwrap(), [PUBLIC]);
    assert_eq!(server.node().status().catalog.blocks, 3, "the old file is deleted");

    deny_in(&client, PUBLIC, &old).await.unwrap();
    assert!(get(&client, PUBLIC).await.unwrap() == Some(format!("{refreshed}{old}")));
    assert!(unset(&client, PUBLIC).await.unwrap());
    assert_eq!(denied().await, [410, 404, 404]);
    assert!(named_denylists(&client).await.unwrap().is_empty());
    assert_eq!(server.node().status().catalog.blocks, 0);
    for key in ["http_denylist.", "http_denylist.a/b", "http_denylist:blocks"] {
        assert!(matches!(set(&client, key, "#").await, Err(ClusterSettingError::Invalid(_))), "{key}");
    }
    server.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_list_file_is_not_served_and_survives_gc_and_the_loss_of_the_local_copy() {
    let (folder, (_, denied)) = (tempfile::tempdir().unwrap(), block("denied"));
    let server = lone(folder.path()).start().await.unwrap();
    let client = admin(&server).await;
    set(&client, DENYLIST, &large(&denied)).await.unwrap();
    assert_eq!(client.collect(None, CollectPurpose::Remove).await.unwrap().blocks, 0);
    let parts = client.references(PARTS, None, 100, Consistency::Linearizable).await.unwrap();
    assert!(parts.references.len() * PART_BYTES < 1_000, "the catalog only names the blocks");

    let root = client.pin_set().list().next().await.unwrap().unwrap().root;
    let links = client.get(&root, Consistency::Linearizable).await.unwrap().unwrap().into_bytes();
    let chunk = Cid::from_bytes(&links[links.len() - 36..]).unwrap();
    assert_eq!(chunk.codec(), Codec::RAW);
    for cid in [root, chunk] {
        assert_eq!(status(&server, &format!("/ipfs/{cid}?format=raw")).await, 410);
    }
    server.shutdown().await.unwrap();

    fs::remove_file(crate::init::lone_data_dir(&folder.path().join("data")).join("cluster-denylist")).unwrap();
    let server = lone(folder.path()).start().await.unwrap();
    assert_eq!([status(&server, &denied).await, status(&server, "/ipfs/bafkqaaa").await], [410, 200]);
    server.shutdown().await.unwrap();
}
