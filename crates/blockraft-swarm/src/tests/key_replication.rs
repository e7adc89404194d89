//! IPNS keys reach every member, and deleted keys stay deleted.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::sync::Arc;

use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget};
use blockraft_node::Consistency;
use blockraft_node::internal::{KeyRequest, KeyResponse};
use blockraft_node::swarm::{Publishing, SwarmErrorKind};
use blockraft_types::NodeId;
use futures::future::join_all;
use libp2p::identity::Keypair;

use crate::address::parse_id;
use crate::names::key_claim::KeyClaim;
use crate::names::key_record::KeyRecord;
use crate::names::key_view::{interim_name, second_name};
use crate::tests::member::{Member, cluster, unknown, until};

pub(super) async fn trio() -> [Member; 3] {
    let members = join_all(cluster(3).await.into_iter().map(|node| Member::of(node, |_| {}))).await;
    for member in &members {
        until(async || member.node.status().peers.iter().filter(|peer| peer.connected.is_some()).count() == 2).await;
    }
    members.try_into().ok().unwrap()
}

/// The member's key files, without `self`.
pub(super) fn files(member: &Member) -> BTreeMap<String, Vec<u8>> {
    let entries = fs::read_dir(member.config.folder.join("keys")).unwrap().map(Result::unwrap);
    let named = entries.map(|entry| (entry.file_name().into_string().unwrap(), entry.path()));
    let shared = named.filter(|(name, _)| name != "self" && !name.starts_with('.'));
    shared.filter_map(|(name, path)| Some((name, fs::read(path).ok()?))).collect()
}

fn named<const COUNT: usize>(keys: [(&str, &Vec<u8>); COUNT]) -> BTreeMap<String, Vec<u8>> {
    keys.into_iter().map(|(name, key)| (name.to_owned(), key.clone())).collect()
}

pub(super) fn new_key() -> Vec<u8> {
    Keypair::generate_ed25519().to_protobuf_encoding().unwrap()
}

/// Writes a key as a restore or an older release does.
pub(super) fn write(member: &Member, name: &str, key: &[u8]) {
    let path = member.config.folder.join("keys").join(name);
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).unwrap().write_all(key).unwrap();
}

/// Ends the member's swarm until `reopen`. The field needs a value meanwhile, and gets the swarm of `other`.
pub(super) async fn close(member: &mut Member, other: &Member) {
    member.swarm = Arc::clone(&other.swarm);
    let ask = || other.node.request_keys(member.node.status().identity.node, KeyRequest::Fetch(Vec::new()));
    until(async || ask().await == Some(KeyResponse::Unsupported)).await;
}

pub(super) async fn summary(member: &Member) -> String {
    member.node.fresh_cluster_health().await.verdict.summary()
}

async fn publish(member: &Member, key: &str) -> String {
    let change =
        ReferenceChange { name: Label::new("www").unwrap(), expected: None, target: Some(ReferenceTarget(unknown(1))) };
    member.node.change_reference(change).await.unwrap();
    let mut options = Publishing::default();
    options.allows_offline = true;
    member.swarm.publish(key, "www", options).await.unwrap().id
}

#[tokio::test(flavor = "multi_thread")]
async fn an_acknowledged_key_is_on_a_majority_and_changes_may_be_sent_to_every_holder() {
    let members = trio().await;
    let id = members[0].swarm.add_key("site", None).await.unwrap().id;
    assert!(members[1..].iter().any(|other| files(other) == files(&members[0])));
    until(async || members.iter().all(|member| files(member).contains_key("site"))).await;
    for member in &members {
        assert_eq!(member.swarm.rename_key("site", "blog").await.unwrap().id, id);
    }
    assert_eq!(members[0].swarm.rename_key("other", "blog").await.unwrap_err().kind, SwarmErrorKind::Absent);
    for member in &members {
        assert_eq!(member.swarm.remove_key("blog").await.unwrap().id, id);
        assert!(files(member).is_empty());
    }
    assert_eq!(members[0].swarm.remove_key("other").await.unwrap_err().kind, SwarmErrorKind::Absent);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_was_down_applies_removals_imports_and_swapped_names() {
    let [first, second, mut third] = trio().await;
    let [a, b, deleted, again] = [(); 4].map(|()| new_key());
    let before = named([("a", &a), ("b", &b), ("deleted", &deleted), ("again", &again)]);
    for (name, key) in &before {
        first.swarm.add_key(name, Some(key.clone())).await.unwrap();
    }
    until(async || files(&second) == before && files(&third) == before).await;
    close(&mut third, &first).await;
    for name in ["deleted", "again"] {
        first.swarm.remove_key(name).await.unwrap();
    }
    second.swarm.add_key("again", Some(again.clone())).await.unwrap();
    for (old, new) in [("a", "c"), ("b", "a"), ("c", "b")] {
        first.swarm.rename_key(old, new).await.unwrap();
    }
    assert_eq!(files(&third), before);

    third.reopen().await;
    let listed = third.swarm.keys().await.unwrap();
    assert!(listed.iter().all(|key| key.name.as_deref() != Some("deleted")), "{listed:?}");
    let after = named([("a", &b), ("b", &a), ("again", &again)]);
    until(async || [&first, &second, &third].iter().all(|member| files(member) == after)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn different_keys_of_one_name_both_reach_every_member() {
    let [mut first, mut second, third] = trio().await;
    let [one, other] = [(); 2].map(|()| new_key());
    for (member, key) in [(&mut first, &one), (&mut second, &other)] {
        close(member, &third).await;
        write(member, "blog", key);
    }
    first.reopen().await;
    second.reopen().await;
    let aside = |key| second_name("blog", Keypair::from_protobuf_encoding(key).unwrap().public().to_peer_id());
    until(async || files(&first) == named([("blog", &one), (&aside(&other), &other)])).await;
    until(async || files(&second) == named([("blog", &other), (&aside(&one), &one)])).await;
    until(async || files(&third).len() == 2).await;
    until(async || summary(&third).await.contains("several IPNS keys have the name \"blog\"")).await;

    second.swarm.remove_key("blog").await.unwrap();
    second.swarm.remove_key("blog").await.unwrap();
    until(async || [&first, &second, &third].iter().all(|member| files(member).into_values().eq([one.clone()]))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_in_several_files_stays_until_the_last_is_removed() {
    let member = Member::new(|_| {}).await;
    let key = new_key();
    member.swarm.add_key("site", Some(key.clone())).await.unwrap();
    for copy in ["site.bak", "site.old"] {
        write(&member, copy, &key);
    }
    for name in ["site.bak", "site"] {
        member.swarm.remove_key(name).await.unwrap();
    }
    // An addition first makes the files agree with the records.
    let other = new_key();
    member.swarm.add_key("other", Some(other.clone())).await.unwrap();
    assert_eq!(files(&member), named([("other", &other), ("site.old", &key)]));
    member.swarm.remove_key("site.old").await.unwrap();
    assert_eq!(files(&member), named([("other", &other)]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_key_leaves_its_member_only_once_it_is_published() {
    let [first, second, _third] = trio().await;
    let request = KeyRequest::Fetch(vec![parse_id(&first.swarm.status().id).unwrap().to_bytes()]);
    assert_eq!(second.node.request_keys(NodeId(1), request).await, Some(KeyResponse::Keys(Vec::new())));
    let name = publish(&first, "self").await;
    let own = first.swarm.export_key("self").await.unwrap();
    until(async || files(&second) == named([("self-of-node-1", &own)])).await;
    until(async || second.swarm.record(&name).await.is_ok()).await;

    second.swarm.unpublish(&name).await.unwrap();
    second.swarm.remove_key("self-of-node-1").await.unwrap();
    first.swarm.set_peer_key(new_key()).await.unwrap();
    until(async || files(&second).into_values().eq([own.clone()])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_key_loses_its_tombstone_before_it_is_replaced() {
    let member = Member::new(|_| {}).await;
    let own = member.swarm.export_key("self").await.unwrap();
    let id = parse_id(&member.swarm.status().id).unwrap();
    member.swarm.add_key("copy", Some(own)).await.unwrap();
    member.swarm.remove_key("copy").await.unwrap();
    let is_deleted =
        async || KeyRecord::read(&member.node, id, Consistency::Linearizable).await.unwrap().unwrap().is_deleted;
    assert!(member.swarm.set_peer_key(vec![1]).await.is_err() && is_deleted().await);

    // A directory in place of the temporary file makes every write of a key fail.
    fs::create_dir(member.config.folder.join("keys/.new")).unwrap();
    assert!(member.swarm.set_peer_key(new_key()).await.is_err() && !is_deleted().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_verdict_reports_a_published_name_until_its_key_is_imported() {
    let member = Member::new(|_| {}).await;
    let key = new_key();
    member.swarm.add_key("site", Some(key.clone())).await.unwrap();
    let name = publish(&member, "site").await;
    let is_reported = async || member.node.fresh_cluster_health().await.verdict.summary().contains(&name);
    assert!(!is_reported().await);
    fs::remove_file(member.config.folder.join("keys/site")).unwrap();
    until(async || is_reported().await).await;
    member.swarm.add_key("found", Some(key)).await.unwrap();
    assert!(!is_reported().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_several_simultaneous_requests_gets_a_name_and_the_others_leave_nothing() {
    let members = trio().await;
    let added = join_all(members.iter().map(|member| member.swarm.add_key("site", None))).await;
    assert_eq!(added.iter().flatten().count(), 1, "{added:?}");
    assert!(
        added.iter().filter_map(|added| added.as_ref().err()).all(|error| error.message.contains("already exists"))
    );
    until(async || members.iter().all(|member| files(member).keys().eq(["site"]))).await;

    for (member, name) in members.iter().zip(["a", "b", "c"]) {
        member.swarm.add_key(name, None).await.unwrap();
    }
    let renames = members.iter().zip(["a", "b", "c"]).map(|(member, name)| member.swarm.rename_key(name, "blog"));
    assert_eq!(join_all(renames).await.iter().flatten().count(), 1);
    until(async || members.iter().all(|member| files(member).len() == 4 && files(member) == files(&members[0]))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_claim_of_a_member_that_crashed_is_finished_by_the_others() {
    let [mut first, second, third] = trio().await;
    let key = new_key();
    let id = Keypair::from_protobuf_encoding(&key).unwrap().public().to_peer_id();
    close(&mut first, &second).await;
    write(&first, &interim_name(id), &key);
    KeyClaim { id: id.to_bytes(), name: "site".to_owned(), index: 0 }.replace(&first.node, None).await.unwrap();
    assert_eq!(second.swarm.add_key("site", None).await.unwrap_err().kind, SwarmErrorKind::Invalid);
    assert_eq!(second.swarm.remove_key("site").await.unwrap_err().kind, SwarmErrorKind::Absent);
    first.reopen().await;
    until(async || [&first, &second, &third].iter().all(|member| files(member) == named([("site", &key)]))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_copies_are_repaired_from_the_intact_one_and_leave_nothing_after_a_removal() {
    let members = trio().await;
    let key = new_key();
    members[0].swarm.add_key("site", Some(key.clone())).await.unwrap();
    let is_everywhere = async || members.iter().all(|member| files(member) == named([("site", &key)]));
    until(async || is_everywhere().await).await;
    for member in &members[1..] {
        fs::write(member.config.folder.join("keys/site"), &key[..20]).unwrap();
    }
    until(async || is_everywhere().await).await;

    members[0].swarm.remove_key("site").await.unwrap();
    let count = |member: &Member| fs::read_dir(member.config.folder.join("keys")).unwrap().count();
    until(async || members.iter().all(|member| count(member) == 1)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_repairs_the_only_copy_and_a_damaged_file_is_never_exported() {
    let member = Member::new(|_| {}).await;
    let key = new_key();
    let id = member.swarm.add_key("site", Some(key.clone())).await.unwrap().id;
    fs::write(member.config.folder.join("keys/site"), &key[..20]).unwrap();
    assert!(member.swarm.export_key("site").await.is_err());
    assert!(member.swarm.add_key("site", Some(new_key())).await.is_err());
    assert_eq!(member.swarm.add_key("site", Some(key.clone())).await.unwrap().id, id);
    assert_eq!(files(&member), named([("site", &key)]));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_verdict_reports_a_copy_that_its_member_cannot_repair() {
    let members = trio().await;
    let id = members[0].swarm.add_key("site", None).await.unwrap().id;
    until(async || members.iter().all(|member| files(member).contains_key("site"))).await;
    let path = members[1].config.folder.join("keys/site");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
    let finding = format!("damaged or unreadable key file for the IPNS name {id}");
    until(async || summary(&members[0]).await.contains(&finding)).await;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
    until(async || !summary(&members[0]).await.contains(&id)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_key_directory_holds_no_copy() {
    let member = Member::new(|_| {}).await;
    let id = member.swarm.add_key("site", None).await.unwrap().id;
    fs::remove_dir_all(member.config.folder.join("keys")).unwrap();
    until(async || summary(&member).await.contains(&id)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_was_given_up_returns_if_a_copy_turns_up() {
    let member = Member::new(|_| {}).await;
    let key = new_key();
    let id = member.swarm.add_key("site", Some(key.clone())).await.unwrap().id;
    fs::remove_file(member.config.folder.join("keys/site")).unwrap();
    until(async || summary(&member).await.contains(&id)).await;
    member.swarm.remove_key(&id).await.unwrap();
    until(async || !summary(&member).await.contains(&id)).await;
    member.swarm.remove_key(&id).await.unwrap();
    let record = async || KeyRecord::read(&member.node, parse_id(&id).unwrap(), Consistency::Linearizable).await;
    assert_eq!(record().await.unwrap(), None);

    write(&member, "site", &key);
    until(async || record().await.unwrap() == Some(KeyRecord::live("site"))).await;
    assert_eq!(files(&member), named([("site", &key)]));
}
