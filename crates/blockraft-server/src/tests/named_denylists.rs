//! Tests of named denylists, and of lists that are stored as files.

use std::fs;

use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_catalog::settings_records::{DENYLIST_PIN, PART_BYTES, PARTS};
use blockraft_client::{Client, Consistency, GcRunMode, UnpinExtentFilter, UnpinOptions};

use crate::Server;
use crate::cluster_settings::denylists::{appended_rules, denylist_blocks};
use crate::cluster_settings::{ClusterSettingError, DENYLIST, deny, deny_in, get, named_denylists, set, unset};
use crate::init;
use crate::tests::cluster_settings::{admin, block, single_node, status};
use crate::tests::stored_cluster::until;

const PUBLIC: &str = "http_denylist.public";

/// A list of two chunks, with the rule in the second.
fn large(rule: &str) -> String {
    format!("{}\n{rule}\n", "#".repeat(1 << 20))
}

/// Deletes the blocks of the only list, and returns their hashes.
async fn lose_list_blocks(server: &Server, client: &Client) -> Vec<Multihash> {
    let blocks = server.node().list(None, 10, blockraft_node::Consistency::Linearizable).await.unwrap().value.entries;
    let options = UnpinOptions::new(UnpinExtentFilter::Both).named(DENYLIST_PIN);
    for (multihash, _) in &blocks {
        client.pin_set().remove(&Cid::v1(Codec::DAG_CBOR, *multihash), &options).await.unwrap();
    }
    let names: Vec<_> = blocks.iter().map(|(multihash, _)| *multihash).collect();
    assert!(client.delete_many(&names).await.iter().all(Result::is_ok));
    names
}

#[tokio::test]
async fn a_refresh_lifts_no_takedown_of_another_list() {
    let dir = tempfile::tempdir().unwrap();
    let [(_, own), (_, old), (_, new)] = ["own", "old", "new"].map(block);
    let server = single_node(dir.path()).start().await.unwrap();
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
async fn a_list_file_is_hidden_and_survives_unpinning_gc_and_a_damaged_local_copy() {
    let dir = tempfile::tempdir().unwrap();
    let (_, denied) = block("denied");
    let server = single_node(dir.path()).start().await.unwrap();
    let client = admin(&server).await;
    set(&client, DENYLIST, &large(&denied)).await.unwrap();
    let parts = client.references(PARTS, None, 100, Consistency::Linearizable).await.unwrap();
    assert!(parts.references.len() * PART_BYTES < 1_000, "the catalog only names the blocks");
    assert!(client.pin_set().list().next().await.unwrap().is_none());

    let blocks = server.node().list(None, 10, blockraft_node::Consistency::Linearizable).await.unwrap().value.entries;
    assert_eq!(blocks.len(), 3);
    for (multihash, _) in blocks {
        let cid = Cid::v1(Codec::DAG_CBOR, multihash);
        assert_eq!(status(&server, &format!("/ipfs/{cid}?format=raw")).await, 410);
        assert_eq!(client.pin_set().remove(&cid, &UnpinOptions::new(UnpinExtentFilter::Both)).await.unwrap(), None);
    }
    assert_eq!(client.collect(None, GcRunMode::Remove).await.unwrap().blocks, 0);
    server.shutdown().await.unwrap();

    fs::write(init::single_node_data_dir(&dir.path().join("data")).join("cluster-denylist"), "# cut off").unwrap();
    let server = single_node(dir.path()).start().await.unwrap();
    assert_eq!([status(&server, &denied).await, status(&server, "/ipfs/bafkqaaa").await], [410, 200]);
    server.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_member_uses_its_copy_of_a_list_whose_blocks_are_lost() {
    let dir = tempfile::tempdir().unwrap();
    let (_, denied) = block("denied");
    let server = single_node(dir.path()).start().await.unwrap();
    let client = admin(&server).await;
    set(&client, DENYLIST, &large(&denied)).await.unwrap();
    assert_eq!(status(&server, &denied).await, 410);
    let names = lose_list_blocks(&server, &client).await;
    assert!(matches!(get(&client, DENYLIST).await, Err(ClusterSettingError::Foreign(_))));
    let owners = denylist_blocks(&client).await.unwrap();
    assert!(names.iter().all(|name| owners.get(name).is_some_and(|key| key == DENYLIST)), "{owners:?}");
    server.shutdown().await.unwrap();

    let server = single_node(dir.path()).start().await.unwrap();
    let (_, added) = block("added");
    let statuses = async |server: &Server| {
        [status(server, &denied).await, status(server, &added).await, status(server, "/ipfs/bafkqaaa").await]
    };
    assert_eq!(statuses(&server).await, [410, 404, 200]);
    let client = admin(&server).await;
    deny(&client, &added).await.unwrap();
    assert_eq!(statuses(&server).await, [410, 410, 200], "a takedown needs no block of the list");
    assert_eq!(appended_rules(&client, DENYLIST).await.unwrap(), added);
    let exception = deny(&client, &format!("!{denied}")).await;
    assert!(matches!(exception, Err(ClusterSettingError::NotInForce { .. })), "{exception:?}");
    server.shutdown().await.unwrap();

    let server = single_node(dir.path()).start().await.unwrap();
    assert_eq!(statuses(&server).await, [410, 410, 200]);
    set(&admin(&server).await, DENYLIST, &large(&added)).await.unwrap();
    assert_eq!(statuses(&server).await, [404, 410, 200]);
    server.shutdown().await.unwrap();
}

/// A disk that was full for a while can leave the copy behind the member's other settings.
#[tokio::test]
async fn appended_rules_apply_beside_an_outdated_copy_of_a_list_whose_blocks_are_lost() {
    let dir = tempfile::tempdir().unwrap();
    let [(_, old), (_, added)] = ["old", "added"].map(block);
    let server = single_node(dir.path()).start().await.unwrap();
    let client = admin(&server).await;
    let copy = init::single_node_data_dir(&dir.path().join("data")).join("cluster-denylist");
    set(&client, DENYLIST, &large(&old)).await.unwrap();
    deny(&client, &added).await.unwrap();
    until(|| fs::read_to_string(&copy).unwrap().contains(&added)).await;
    lose_list_blocks(&server, &client).await;
    server.shutdown().await.unwrap();

    fs::write(&copy, large(&old)).unwrap();
    let server = single_node(dir.path()).start().await.unwrap();
    assert_eq!([status(&server, &old).await, status(&server, &added).await], [410, 410]);
    server.shutdown().await.unwrap();
}

#[tokio::test]
async fn rules_are_appended_to_a_list_file_on_a_full_disk_and_apply_when_the_call_returns() {
    let dir = tempfile::tempdir().unwrap();
    let [(_, old), (_, added)] = ["old", "added"].map(block);
    let server = single_node(dir.path()).start().await.unwrap();
    set(&admin(&server).await, DENYLIST, &large(&old)).await.unwrap();
    server.shutdown().await.unwrap();

    let disk = rustix::fs::statvfs(dir.path()).unwrap();
    let reserve = disk.f_bavail * disk.f_frsize * 5 / 4;
    let server = single_node(dir.path()).set("disk_reserve_bytes", reserve).start().await.unwrap();
    let client = admin(&server).await;
    deny(&client, &added).await.unwrap();
    assert_eq!([status(&server, &old).await, status(&server, &added).await], [410, 410]);
    deny(&client, &format!("!{old}")).await.unwrap();
    assert_eq!([status(&server, &old).await, status(&server, &added).await], [404, 410]);
    let header = deny(&client, "name: more\n---\n/ipns/c.test").await.unwrap_err().to_string();
    assert!(header.starts_with("line 1 of the appended list"), "{header}");
    server.shutdown().await.unwrap();
}
