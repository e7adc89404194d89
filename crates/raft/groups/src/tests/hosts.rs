//! The public API of a host: its directory, deletions and wrong input.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use blockraft_log_file::FileLog;
use blockraft_raft::{ErrorKind, RaftNode};
use blockraft_transport::{Binding, Network, Peer};
use blockraft_types::NodeId;
use tempfile::TempDir;

use crate::error::Error;
use crate::host::{Host, HostId};
use crate::tests::journal::{Journal, member};
use crate::tests::line::{address, peer};

async fn start(directory: &Path) -> Result<Host, Error> {
    Host::start(HostId(1), address(HostId(1)), directory, Network::new()).await
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let mut names = Vec::from_iter(entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()));
    names.sort();
    names
}

/// Starts two hosts, and on them the groups that they store, or else `new`.
async fn start_on_disk(root: &Path, new: &[&str]) -> Vec<(Host, Vec<RaftNode<Journal>>)> {
    let network = Network::new();
    let mut hosts = Vec::new();
    for id in [1, 2] {
        let directory = root.join(format!("a/new/directory-{id}"));
        let host = Host::start(HostId(id), address(HostId(id)), directory, network.clone()).await.unwrap();
        let mut nodes = Vec::new();
        for other in [HostId(1), HostId(2)] {
            host.add_host(other, address(other)).unwrap();
        }
        for (name, id) in host.groups().into_iter().chain(new.iter().map(|name| ((*name).to_owned(), NodeId(id)))) {
            let group = host.group(&name, id).await.unwrap();
            let builder = member(id.0, 2).on_disk(group.directory(), FileLog::opener());
            nodes.push(group.start(builder).await.unwrap());
        }
        hosts.push((host, nodes));
    }
    hosts
}

#[tokio::test]
async fn a_member_whose_restore_has_failed_is_not_listed_and_starts_no_empty_group() {
    for subdir in ["", "raft"] {
        let root = TempDir::new().unwrap();
        let host = start(root.path()).await.unwrap();
        let group = host.group("a", NodeId(1)).await.unwrap();
        let builder = member(1, 1).on_disk(group.directory().join(subdir), FileLog::opener());
        group.start(builder.bootstrap_from(root.path().join("no-backup"))).await.unwrap_err();
        assert_eq!(host.groups(), []);
        let group = host.group("a", NodeId(1)).await.unwrap();
        let builder = member(1, 1).on_disk(group.directory().join(subdir), FileLog::opener());
        let refusal = group.start(builder).await.unwrap_err();
        assert!(refusal.to_string().contains("a restore has failed"), "{refusal}");
        host.delete("a", NodeId(1)).await.unwrap();
    }
}

#[tokio::test]
async fn durable_groups_return_after_a_restart_except_a_deleted_one() {
    let root = TempDir::new().unwrap();
    let hosts = start_on_disk(root.path(), &["a", "b", "c"]).await;
    for (node, text) in hosts[0].1.iter().zip(["in a", "in b", "in c"]) {
        node.append_entry(text.to_owned()).await.unwrap();
    }
    for (id, (host, nodes)) in (1..).map(NodeId).zip(hosts) {
        assert!(matches!(host.delete("b", id).await, Err(Error::InUse { .. })));
        for node in &nodes {
            node.shutdown().await;
        }
        host.delete("b", id).await.unwrap();
        host.shutdown().await;
    }

    for (id, (host, nodes)) in (1..).map(NodeId).zip(&start_on_disk(root.path(), &[]).await) {
        assert_eq!(host.groups(), [("a".to_owned(), id), ("c".to_owned(), id)]);
        for (node, text) in nodes.iter().zip(["in a", "in c"]) {
            assert_eq!(node.read(|journal| journal.0.clone()).await.unwrap(), [text]);
        }
        assert!(matches!(host.group("b", id).await, Err(Error::Deleted { deleted, .. }) if deleted == id));
    }
}

#[tokio::test]
async fn a_damaged_group_fails_alone_and_an_intact_one_restarts_without_its_member_list() {
    let root = TempDir::new().unwrap();
    let hosts = start_on_disk(root.path(), &["a", "b"]).await;
    let (host, nodes) = &hosts[0];
    for node in nodes {
        node.append_entry("before".to_owned()).await.unwrap();
        node.shutdown().await;
    }
    let restart = async |name| {
        let group = host.group(name, NodeId(1)).await.unwrap();
        let builder = member(1, 1).on_disk(group.directory(), FileLog::opener());
        group.start(builder).await
    };
    let log = host.group("a", NodeId(1)).await.unwrap().directory().join("log");
    let segment = log.join(names(&log).iter().find(|name| name.contains("segment")).unwrap());
    let mut bytes = fs::read(&segment).unwrap();
    bytes[60] ^= 1;
    fs::write(segment, bytes).unwrap();

    for _ in 0..2 {
        assert_eq!(restart("a").await.unwrap_err().kind(), ErrorKind::DataLost);
    }
    let intact = restart("b").await.unwrap();
    assert_eq!(intact.read(|journal| journal.0.clone()).await.unwrap(), ["before"]);
    host.delete("a", NodeId(1)).await.unwrap();
}

#[tokio::test]
async fn a_group_returns_only_with_a_higher_id_and_keeps_one_tombstone() {
    let root = TempDir::new().unwrap();
    let host = start(root.path()).await.unwrap();
    for id in [3, 7] {
        let group = host.group("x-member-1", NodeId(id)).await.unwrap();
        fs::create_dir(group.directory().join("log")).unwrap();
        fs::write(group.directory().join("log/entries"), "data").unwrap();
        assert!(matches!(host.group("x-member-1", NodeId(id)).await, Err(Error::InUse { .. })));
        drop(group);
        assert!(matches!(host.group("x-member-1", NodeId(id + 1)).await, Err(Error::OtherMember { .. })));
        assert!(matches!(host.delete("x-member-1", NodeId(id + 1)).await, Err(Error::OtherMember { .. })));
        if id > 3 {
            host.delete("x-member-1", NodeId(3)).await.unwrap();
            assert_eq!(host.groups(), [("x-member-1".to_owned(), NodeId(id))], "a late repetition deletes nothing");
        }
        host.delete("x-member-1", NodeId(id)).await.unwrap();
        host.delete("x-member-1", NodeId(id)).await.unwrap();
        for old in 1..=id {
            assert!(matches!(host.group("x-member-1", NodeId(old)).await, Err(Error::Deleted { .. })));
        }
    }
    assert_eq!(names(root.path()), ["group-x-member-1-deleted-7", "lock"]);
    assert_eq!(names(&root.path().join("group-x-member-1-deleted-7")), [""; 0]);
}

#[tokio::test]
async fn a_start_finishes_an_interrupted_deletion_and_touches_nothing_else() {
    let root = TempDir::new().unwrap();
    let kept = ["group-a-member-9", "group-b-deleted-2.old", "group-b-deleted-02", "group-B-deleted-2", "lost+found"];
    for name in kept.iter().chain(&["group-a-deleted-2", "group-a-deleted-5"]) {
        fs::create_dir(root.path().join(name)).unwrap();
        fs::write(root.path().join(name).join("data"), "data").unwrap();
    }
    fs::write(root.path().join("group-c-deleted-1"), "can't be emptied").unwrap();
    let host = start(root.path()).await.unwrap();
    assert!(matches!(host.group("c", NodeId(1)).await, Err(Error::Deleted { .. })));
    assert_eq!(host.groups(), [("a".to_owned(), NodeId(9))]);
    assert_eq!(names(&root.path().join("group-a-deleted-5")), [""; 0]);
    assert!(kept.iter().all(|name| names(&root.path().join(name)) == ["data"]));
    assert!(matches!(host.group("a", NodeId(4)).await, Err(Error::Deleted { deleted: NodeId(5), .. })));
}

/// A cancelled start can create the directory of a member again after its deletion.
#[tokio::test]
async fn the_directory_of_a_deleted_member_is_ignored() {
    let root = TempDir::new().unwrap();
    let all = ["a-deleted-1", "a-member-1", "b-deleted-3", "b-member-2", "b-member-3", "b-member-5"];
    for name in all {
        fs::create_dir(root.path().join(format!("group-{name}"))).unwrap();
    }
    let host = start(root.path()).await.unwrap();
    assert_eq!(host.groups(), [("b".to_owned(), NodeId(5))]);
    assert!(matches!(host.group("a", NodeId(1)).await, Err(Error::Deleted { .. })));
    drop(host.group("a", NodeId(2)).await.unwrap());
    assert!(all.iter().all(|name| root.path().join(format!("group-{name}")).exists()));

    let two_members = TempDir::new().unwrap();
    for name in ["group-a-deleted-1", "group-a-member-2", "group-a-member-3"] {
        fs::create_dir(two_members.path().join(name)).unwrap();
    }
    assert!(format!("{:?}", start(two_members.path()).await.unwrap_err()).contains("two members of the group `a`"));
}

#[tokio::test]
async fn wrong_input_is_refused_with_advice_and_leaves_no_trace() {
    let root = TempDir::new().unwrap();
    let host = start(root.path()).await.unwrap();
    for name in ["", "Upper", "a/b", "..\\b", "a b", "ä", &"a".repeat(101)] {
        assert!(host.group(name, NodeId(1)).await.unwrap_err().to_string().contains("use 1 to 100 lower-case"));
        assert!(matches!(host.delete(name, NodeId(1)).await, Err(Error::Invalid(_))));
    }
    assert!(matches!(host.group("a", NodeId(0)).await, Err(Error::Invalid(_))));
    assert!(host.delete("unknown", NodeId(1)).await.unwrap_err().to_string().contains("check the name"));
    assert_eq!(names(root.path()), ["lock"]);

    host.add_host(HostId(2), " b:7000 ").unwrap();
    for (id, address) in [(0, "c:7000"), (3, "no port"), (3, "b:7000"), (3, "host-1:7000"), (1, "c:7000")] {
        assert!(matches!(host.add_host(HostId(id), address), Err(Error::Invalid(_))), "{id}={address}");
    }
    host.remove_host(HostId(2));
    host.add_host(HostId(3), "b:7000").unwrap();

    assert!(
        format!("{:?}", start(root.path()).await.unwrap_err())
            .ends_with("a running host or member uses this directory")
    );
    let other_id = host.group("a", NodeId(2)).await.unwrap().start(member(1, 1)).await.unwrap_err();
    assert!(other_id.to_string().contains("use one id for both"), "{other_id}");
}

#[tokio::test]
async fn a_host_lasts_as_long_as_its_members_and_its_shutdown_stops_them() {
    let root = TempDir::new().unwrap();
    let host = start(root.path()).await.unwrap();
    let node = host.group("a", NodeId(1)).await.unwrap().start(member(1, 1)).await.unwrap();
    drop(host);
    node.append_entry("without a handle".to_owned()).await.unwrap();
    node.shutdown().await;

    let host = start(root.path()).await.unwrap();
    let node = host.group("a", NodeId(1)).await.unwrap().start(member(1, 1)).await.unwrap();
    let late = host.group("b", NodeId(1)).await.unwrap();
    host.shutdown().await;
    assert_eq!(node.stopped().await.kind(), ErrorKind::Failed);
    assert!(late.start(member(1, 1)).await.unwrap_err().to_string().ends_with("the host has stopped"));
}

#[tokio::test]
async fn a_member_is_not_deleted_while_its_directory_is_open() {
    let root = TempDir::new().unwrap();
    let host = start(root.path()).await.unwrap();
    let group = host.group("a", NodeId(1)).await.unwrap();
    let directory = group.directory().to_owned();
    let (release, released) = std::sync::mpsc::channel::<()>();
    let (is_opening, opening) = tokio::sync::oneshot::channel();
    let slow_opener = move |path: &Path| {
        is_opening.send(()).unwrap();
        released.recv().unwrap_err();
        FileLog::opener()(path)
    };
    tokio::select! {
        started = group.start(member(1, 2).on_disk(&directory, slow_opener)) => panic!("{started:?}"),
        opening = opening => opening.unwrap(),
    }
    assert!(matches!(host.delete("a", NodeId(1)).await, Err(Error::InUse { .. })), "the start was cancelled");
    drop(release);

    let directory = host.group("b", NodeId(1)).await.unwrap().directory().to_owned();
    let unclaimed = member(1, 2).on_disk(directory, FileLog::opener()).transport(Network::new()).start().await.unwrap();
    assert!(matches!(host.delete("b", NodeId(1)).await, Err(Error::InUse { .. })));
    unclaimed.shutdown().await;
    host.delete("b", NodeId(1)).await.unwrap();
}

#[tokio::test]
async fn a_host_admits_neither_a_plain_node_nor_a_second_process_of_a_host() {
    let root = TempDir::new().unwrap();
    let (keep, binding) = tokio::sync::oneshot::channel();
    let opener = |binding: Binding| async {
        let endpoint = Arc::new(Network::new().endpoint(binding.peer()));
        keep.send(binding).unwrap();
        Ok(endpoint)
    };
    Host::start(HostId(1), address(HostId(1)), root.path(), opener).await.unwrap();
    let binding = binding.await.unwrap();
    let other_host = Peer { node: NodeId(2), ..binding.peer() };
    assert_eq!(binding.policy().admit(other_host), Ok(()));
    assert!(binding.policy().admit(peer(2)).is_err());
    assert!(binding.policy().admit_beside(Peer { boot: peer(2).boot, ..other_host }, other_host).is_err());
}
