//! Tests of the settings that a cluster holds.

use std::fs;
use std::path::Path;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_catalog::settings_records::{PARTS, SETTINGS, SHORT_VALUE_BYTES_MAX};
use blockraft_client::{Client, ClientConfig, ReferenceChange};
use blockraft_node::swarm::SharingPolicy;
use blockraft_node::{Consistency, GcMode};
use futures::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cluster_settings::{
    ClusterSettingError, DENYLIST, KEYS, VALUE_BYTES_MAX, deny, differences, get, set, unset,
};
use crate::settings::shared::{EffectiveSettings, checked};
use crate::tests::settle::{WATCHDOG, settle};
use crate::tests::stored_cluster::{StoredCluster, TEST_TIMEOUT, stop, until};
use crate::{Server, ServerBuilder};

pub(super) fn single_node(dir: &Path) -> ServerBuilder {
    Server::builder(dir.join("data"))
        .create_if_missing()
        .set("disk_reserve_bytes", 0)
        .set("http_gateway", "127.0.0.1:0")
}

/// A client that doesn't mistake a pause of the machine for a failure of the single node.
pub(super) async fn admin(server: &Server) -> Client {
    let mut config = ClientConfig::load(server.client_dir().unwrap()).unwrap();
    config.options.connect_time_max = WATCHDOG;
    config.options.request_time_max = WATCHDOG;
    config.options.silence_min = WATCHDOG;
    config.options.silence_max = WATCHDOG;
    Client::connect(config).await.unwrap()
}

pub(super) fn block(text: &'static str) -> (Block, String) {
    let block = Block::hash(HashCode::Sha2_256, text);
    let path = format!("/ipfs/{}", Cid::v1(Codec::RAW, *block.multihash()));
    (block, path)
}

pub(super) async fn status(server: &Server, path: &str) -> u16 {
    let mut stream = TcpStream::connect(server.http_gateway().unwrap()).await.unwrap();
    let mut response = String::new();
    let request = format!("GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.read_to_string(&mut response).await.unwrap();
    response[9..12].parse().unwrap()
}

async fn until_status_says(client: &Client, words: &str) {
    let said = async || differences(client, &client.status_all().await).await.unwrap().concat();
    settle(words, TEST_TIMEOUT, async || said().await.contains(words).then_some(())).await;
}

#[test]
fn each_key_changes_its_own_value_and_no_other() {
    let own = EffectiveSettings { sharing: Some(SharingPolicy::Off), ..EffectiveSettings::default() };
    let mut shared = own.clone();
    let texts = ["a.example=www", "ALL", "continuous"].into_iter().chain(std::iter::repeat("77"));
    for (index, (key, text)) in KEYS[1..].iter().filter(|key| **key != "pin_expiry_paused").zip(texts).enumerate() {
        shared = shared.under(&[((*key).to_owned(), checked(key, text).unwrap().to_owned())].into()).0;
        assert!(shared.unusual().contains_key(*key) && shared.unusual().len() == index + 1, "{key}");
    }
    assert!(own.unusual().is_empty());
}

#[test]
fn a_site_that_a_member_cannot_serve_costs_no_other() {
    let mut own = EffectiveSettings::default();
    own.hosts.add_domain("a.example").unwrap();
    own.hosts.add_site("own.example", "own").unwrap();
    let (shared, problems) =
        own.under(&[("http_sites".to_owned(), "a.ipfs.a.example=a,b.example=b".to_owned())].into());
    assert_eq!((shared.hosts.sites().collect::<Vec<_>>(), problems.len()), (vec![("b.example", "b")], 1));
}

#[test]
fn an_error_is_refused_with_advice() {
    for (key, text, words) in [
        ("colect", "off", "did you mean collect?"),
        ("pin_expiry_paused", "maybe", "true or false"),
        ("local_bytes", "1GiB", "blockraft.toml"),
        ("collect", "yes", "\"continuous\""),
        ("bucket_checkpoints", "0", "from 1 to 100"),
        ("http_sites", "a.example=blockraft/token/ci", "can't be a site"),
        (DENYLIST, "denied.txt", "line 1"),
    ] {
        let refusal = checked(key, text).unwrap_err();
        assert!(refusal.contains(words), "{refusal}");
    }
}

#[tokio::test]
async fn the_settings_check_refuses_an_emptied_denylist() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("denied.txt");
    let builder = || single_node(dir.path()).set(DENYLIST, file.display());
    fs::write(&file, "/ipns/a.test").unwrap();
    let server = builder().start().await.unwrap();
    for (text, is_valid) in [("", false), ("#", true)] {
        fs::write(&file, text).unwrap();
        assert_eq!(builder().check_settings().is_ok(), is_valid, "{text:?}");
    }
    server.shutdown().await.unwrap();
}

#[tokio::test]
async fn both_denylists_hold_and_damage_lifts_no_denial() {
    let dir = tempfile::tempdir().unwrap();
    let [(first, own), (second, common)] = ["own", "common"].map(block);
    let file = dir.path().join("denied.txt");
    fs::write(&file, format!("{own}\n!{common}\n")).unwrap();
    let server = single_node(dir.path()).set(DENYLIST, file.display()).start().await.unwrap();
    assert!(server.node().put_many_once(vec![first, second]).await.iter().all(Result::is_ok));
    let client = admin(&server).await;
    let statuses = async || [status(&server, &own).await, status(&server, &common).await];
    let parts = async || server.node().references(PARTS.into(), None, 1_000, Consistency::Linearizable).await.unwrap();
    assert_eq!(statuses().await, [410, 200]);

    // More than a page of parts, some of which end within a character.
    let list = format!("# {}\n!{own}\n{common} gateway_status=451\n", "é".repeat(7_000));
    set(&client, DENYLIST, &list).await.unwrap();
    assert_eq!(statuses().await, [410, 451]);
    let before = parts().await.value.references;
    let (_, added) = block("added");
    deny(&client, &added).await.unwrap();
    assert_eq!(parts().await.value.references.split_last().unwrap().1, before, "a rule costs one part");
    assert_eq!(status(&server, &added).await, 410);
    assert_eq!(get(&client, DENYLIST).await.unwrap(), Some(format!("{list}{added}")));
    assert_eq!(server.node().status().catalog.blocks, 2, "the list is no block");
    let excess = set(&client, DENYLIST, &"#".repeat(VALUE_BYTES_MAX + 1)).await;
    assert!(matches!(excess, Err(ClusterSettingError::Invalid(_))));

    let (name, part) = parts().await.value.references.pop().unwrap();
    let damage = ReferenceChange { name: name.into(), expected: Some(part.target.0), target: None };
    client.change_reference(damage).await.unwrap();
    set(&client, "collect", "off").await.unwrap();
    assert!(matches!(get(&client, DENYLIST).await, Err(ClusterSettingError::Foreign(_))));
    assert!(matches!(deny(&client, &added).await, Err(ClusterSettingError::Foreign(_))));
    assert_eq!(statuses().await, [410, 451]);
    until_status_says(&client, "node 1 can't use the cluster's http_denylist").await;

    assert!(unset(&client, DENYLIST).await.unwrap() && !unset(&client, DENYLIST).await.unwrap());
    assert_eq!(statuses().await, [410, 200]);
    assert_eq!(parts().await.value.references.len(), 1, "only the value of `collect` stays");
    server.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_value_overrides_the_own_one_until_it_is_unset_and_rivals_leave_a_whole_value() {
    let dir = tempfile::tempdir().unwrap();
    let server = single_node(dir.path()).set("collect", "continuous").start().await.unwrap();
    let client = admin(&server).await;
    let mode = async || server.node().until_settings_hold().await.map(|()| server.node().gc_policy().mode);
    set(&client, "collect", "off").await.unwrap();
    assert_eq!(mode().await.unwrap(), GcMode::Off);
    unset(&client, "collect").await.unwrap();
    assert_eq!(mode().await.unwrap(), GcMode::Continuous);

    let lists = ["a", "b"].map(|letter| format!("# {}", letter.repeat(500)));
    let outcomes: [_; 2] = tokio::join!(set(&client, DENYLIST, &lists[0]), set(&client, DENYLIST, &lists[1])).into();
    let stored = get(&client, DENYLIST).await.unwrap().unwrap();
    assert!(lists.iter().zip(&outcomes).any(|(list, outcome)| *list == stored && outcome.is_ok()), "{outcomes:?}");
    let parts = server.node().references(PARTS.into(), None, 1_000, Consistency::Linearizable).await.unwrap();
    assert_eq!(parts.value.references.len(), 5, "only the parts of one list stay");

    let rules = ["a", "b"].map(|text| block(text).1);
    let outcomes: [_; 2] = tokio::join!(deny(&client, &rules[0]), deny(&client, &rules[1])).into();
    let stored = get(&client, DENYLIST).await.unwrap().unwrap();
    assert!(outcomes.iter().any(Result::is_ok), "{outcomes:?}");
    assert_eq!(rules.map(|rule| stored.contains(&rule)), outcomes.map(|outcome| outcome.is_ok()));

    set(&client, "swarm_share", "all").await.unwrap();
    until_status_says(&client, "node 1 can't use the cluster's swarm_share").await;
    server.shutdown().await.unwrap();
}

#[tokio::test]
async fn without_a_quorum_the_kept_settings_outweigh_an_older_catalog() {
    let cluster = StoredCluster::formed(3);
    let (_, denied) = block("denied");
    let kept = format!("changed = 9\n[values]\nhttp_denylist = \"{denied}\"\n");
    fs::write(cluster.dir(1).join("cluster-settings"), kept).unwrap();
    let server = cluster.builder(1, &[]).set("http_gateway", "127.0.0.1:0").start().await.unwrap();
    assert_eq!([status(&server, &denied).await, status(&server, "/ipfs/bafkqaaa").await], [410, 200]);
    server.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_cluster_without_settings_waits_for_no_lost_leader() {
    let cluster = StoredCluster::formed(3);
    let mut servers = cluster.serve_all(&[1, 2], &[]).await;
    let node = servers[0].node().clone();
    node.count(Consistency::Linearizable).await.unwrap();
    stop(servers.pop()).await;
    until(|| node.current_leader().is_none()).await;
    assert!(matches!(node.until_settings_hold().now_or_never(), Some(Ok(()))));
    drop(node);
    stop(servers).await;
}

#[tokio::test]
async fn a_denylist_over_four_mebibytes_is_appended_to_and_survives_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let [(_, first), (_, added)] = ["first", "added"].map(block);
    let mut server = single_node(dir.path()).start().await.unwrap();
    let client = admin(&server).await;
    set(&client, DENYLIST, &format!("{first}\n{}\n", "#".repeat(SHORT_VALUE_BYTES_MAX))).await.unwrap();
    deny(&client, &added).await.unwrap();
    set(&client, "collect", "off").await.unwrap();
    assert_eq!([status(&server, &first).await, status(&server, &added).await], [410, 410]);
    server.shutdown().await.unwrap();
    server = single_node(dir.path()).start().await.unwrap();
    assert_eq!([status(&server, &first).await, status(&server, &added).await], [410, 410]);
    server.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_member_serves_nothing_until_it_can_read_a_denylist() {
    let dir = tempfile::tempdir().unwrap();
    let server = single_node(dir.path()).start().await.unwrap();
    let client = admin(&server).await;
    let name = format!("{SETTINGS}{DENYLIST}");
    let target = "bafkqaaa".parse().ok();
    client.change_reference(ReferenceChange { name, expected: None, target }).await.unwrap();
    until_status_says(&client, "node 1 can't use the cluster's http_denylist").await;
    server.node().count(Consistency::Linearizable).await.unwrap();
    assert!(server.node().until_settings_hold().now_or_never().is_none());
    // The node is never ready, but a check that times out gives another reason.
    let unready = async || server.node().check_readiness().await.unwrap_err();
    settle("the denylists are named", TEST_TIMEOUT, async || unready().await.contains("denylists").then_some(())).await;
    set(&client, DENYLIST, "/ipns/a.test\n/ipns/b.test").await.unwrap();
    assert_eq!([status(&server, "/ipns/a.test").await, status(&server, "/ipfs/bafkqaaa").await], [410, 200]);

    let refusal = deny(&client, "name: more\n---\n/ipns/c.test").await.unwrap_err().to_string();
    assert!(refusal.starts_with("line 1 of the appended list"), "{refusal}");
    server.shutdown().await.unwrap();
}
