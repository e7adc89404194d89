//! Tests of refused and successful calls of `init`.

use std::fs;
use std::net::SocketAddr;

use crate::data_dir::{DataDir, DataDirError};

use super::{InitError, InitOptions, run};

fn addresses(count: u16) -> Vec<SocketAddr> {
    (1..=count).map(|port| SocketAddr::from(([127, 0, 0, 1], port))).collect()
}

#[test]
fn a_cluster_has_one_three_five_or_seven_members() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    for count in 0..=9 {
        let dir = parent.path().join(count.to_string());
        let formed = run(InitOptions { dir: dir.clone(), addresses: addresses(count) });
        if let 1 | 3 | 5 | 7 = count {
            assert_eq!(formed.expect("formed").members.len(), usize::from(count));
        } else {
            assert!(matches!(formed, Err(InitError::Size { members }) if members == usize::from(count)), "{count}");
            assert!(!dir.exists(), "a refused cluster of {count} left something behind");
        }
    }
}

#[test]
fn two_members_cannot_share_an_address_and_each_names_its_port() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let dir = parent.path().join("cluster");
    let one = addresses(1)[0];
    let two = addresses(2)[1];
    let shared = run(InitOptions { dir: dir.clone(), addresses: vec![one, two, one] });
    assert!(matches!(shared, Err(InitError::SharedAddress { address }) if address == one));
    let anywhere = SocketAddr::from(([127, 0, 0, 1], 0));
    let unnamed = run(InitOptions { dir: dir.clone(), addresses: vec![one, two, anywhere] });
    assert!(matches!(unnamed, Err(InitError::NoPort { address }) if address == anywhere));
    assert!(!dir.exists());
}

#[test]
fn an_existing_directory_is_left_as_it_is() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let dir = parent.path().join("cluster");
    run(InitOptions { dir: dir.clone(), addresses: addresses(1) }).expect("formed");
    let authority = fs::read(dir.join("ca.key")).expect("readable");
    let again = run(InitOptions { dir: dir.clone(), addresses: addresses(1) });
    assert!(matches!(again, Err(InitError::Directory(DataDirError::Exists { path })) if path == dir));
    assert_eq!(fs::read(dir.join("ca.key")).expect("readable"), authority);
}

#[test]
fn an_empty_directory_or_mount_point_is_taken_and_a_directory_with_a_file_is_not() {
    for (inside, is_taken) in [("", true), ("lost+found", true), ("photos", false)] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        fs::create_dir_all(dir.path().join(inside)).expect("made");
        let formed = run(InitOptions { dir: dir.path().to_owned(), addresses: addresses(1) });
        assert_eq!((formed.is_ok(), dir.path().join("ca.key").exists()), (is_taken, is_taken), "{inside}: {formed:?}");
    }
}

#[test]
fn every_member_knows_all_incarnations_and_no_two_share_one() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let dir = parent.path().join("cluster");
    let formed = run(InitOptions { dir, addresses: addresses(3) }).expect("formed");
    let opened: Vec<DataDir> =
        formed.members.iter().map(|member| DataDir::open(&member.data_dir).expect("opened")).collect();
    for directory in &opened {
        assert_eq!(directory.identity.cluster, formed.cluster);
        assert_eq!(directory.identity.members, opened[0].identity.members);
        let itself = directory.identity.itself().expect("it is among the members");
        assert_eq!(itself.incarnation, directory.identity.incarnation);
    }
    assert_eq!(opened[0].identity.genesis().voters.len(), 3);
    let one = &opened[0].identity;
    let two = &opened[1].identity;
    assert_ne!(one.incarnation, two.incarnation);
}

#[test]
fn clusters_formed_alike_are_different_clusters() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let form = |name| run(InitOptions { dir: parent.path().join(name), addresses: addresses(1) }).expect("formed");
    assert_ne!(form("one").cluster, form("two").cluster);
}
