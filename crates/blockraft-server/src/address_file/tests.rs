//! Tests of new addresses in a data directory, also as read by older releases.

use std::collections::BTreeSet;

use blockraft_client::ClientConfig;
use blockraft_types::{Membership, NodeId};

use super::{MemberAddresses, read, remove_known, tell};
use crate::address::parse;
use crate::certificates::CaDirectory;
use crate::data_dir::{DataDir, DataDirError, NodeFile};
use crate::init::form;

fn member_addresses<const N: usize>(addresses: [(u64, &str); N]) -> MemberAddresses {
    addresses.into_iter().map(|(node, address)| (NodeId(node), parse(address).unwrap())).collect()
}

/// The data directory of node 1 of three.
fn formed(addresses: [&str; 3]) -> (tempfile::TempDir, std::path::PathBuf) {
    let parent = tempfile::tempdir().unwrap();
    let formed = form(parent.path().join("cluster"), &addresses.map(|address| parse(address).unwrap())).unwrap();
    let first = formed.members[0].data_dir.clone();
    (parent, first)
}

fn listening(file: &NodeFile) -> Vec<String> {
    file.members.iter().map(|member| member.address.to_string()).collect()
}

#[test]
fn host_names_stand_beside_what_older_releases_read() {
    let (_parent, dir) = formed(["db-1:4001", "db-2:4002", "[::1]:4003"]);
    let told = member_addresses([(1, "db-1:4001"), (2, "db-2:4002"), (3, "[::1]:4003")]);
    assert_eq!(read(&dir).unwrap(), told);
    let opened = DataDir::open(&dir).unwrap();
    assert_eq!(listening(&opened.identity), ["0.0.0.0:4001", "0.0.0.0:4002", "[::1]:4003"]);

    let (_parent, dir) = formed(["10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"]);
    assert!(!dir.join("addresses.toml").exists(), "node.toml says it all");
}

#[test]
fn members_that_moved_are_told_of_without_forgetting_the_others() {
    let (_parent, dir) = formed(["10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"]);
    for _ in 0..2 {
        tell(&dir, &member_addresses([(1, "10.1.0.1:1"), (2, "db-2:2")])).unwrap();
    }
    tell(&dir, &member_addresses([(1, "[::1]:7")])).unwrap();
    assert_eq!(read(&dir).unwrap(), member_addresses([(1, "[::1]:7"), (2, "db-2:2")]));
    assert_eq!(listening(&NodeFile::read(&dir).unwrap()), ["[::1]:7", "0.0.0.0:2", "10.0.0.3:1"]);
}

#[test]
fn what_the_cluster_knows_is_struck_out_and_the_last_line_takes_the_file_along() {
    let (_parent, dir) = formed(["db-1:1", "db-2:1", "db-3:1"]);
    let known = |addresses: MemberAddresses| Membership {
        addresses: addresses.into_iter().map(|(node, address)| (node, address.to_string())).collect(),
        ..Membership::default()
    };
    let left = |before: &Membership, now: &Membership| -> BTreeSet<u64> {
        remove_known(&dir, NodeId(1), before, now).unwrap().keys().map(|node| node.0).collect()
    };
    let old = known(member_addresses([(1, "10.0.0.1:1"), (2, "10.0.0.2:1")]));
    assert_eq!(left(&old, &old), [1, 2, 3].into(), "that was known when the directory was told");
    let newer = known(member_addresses([(1, "10.9.0.1:1"), (2, "10.9.0.2:1")]));
    assert_eq!(left(&old, &newer), [1, 3].into(), "a newer word counts, except for where this node is itself");
    assert_eq!(left(&old, &known(member_addresses([(1, "db-1:1")]))), [3].into());
    assert_eq!(left(&old, &Membership { removed_through: Some(NodeId(3)), ..Membership::default() }), BTreeSet::new());
    assert!(!dir.join("addresses.toml").exists());
}

#[test]
fn a_file_that_makes_no_sense_is_named() {
    let (_parent, dir) = formed(["db-1:1", "db-2:1", "db-3:1"]);
    let member = |node: u64, address: &str| format!("[[member]]\nnode = {node}\naddress = \"{address}\"\n");
    for (text, is_toml) in
        [("member".to_owned(), false), (member(1, "db-1"), true), (member(1, "db-1:1") + &member(1, "db-2:1"), true)]
    {
        std::fs::write(dir.join("addresses.toml"), &text).unwrap();
        match read(&dir) {
            Err(DataDirError::Malformed { path, .. }) if !is_toml => assert!(path.ends_with("addresses.toml")),
            Err(DataDirError::Contradiction { path, .. }) if is_toml => assert!(path.ends_with("addresses.toml")),
            other => panic!("{text}: {other:?}"),
        }
    }
}

#[test]
fn a_client_that_is_issued_where_no_other_client_is_gets_the_host_names() {
    let (parent, _dir) = formed(["db-1:1", "db-2:1", "[::1]:1"]);
    let cluster = parent.path().join("cluster");
    let issued = parent.path().join("backup");
    std::fs::remove_dir_all(cluster.join("client")).unwrap();
    CaDirectory::open(&cluster).unwrap().issue_client(&"backup".parse().unwrap(), &issued).unwrap();
    let members = ClientConfig::load(&issued).unwrap().members;
    let addresses: Vec<_> = members.iter().map(|member| member.address.as_str()).collect();
    assert_eq!(addresses, ["db-1:1", "db-2:1", "[::1]:1"]);
}
