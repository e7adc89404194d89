//! Tests of nodes over QUIC on loopback: members serve, and unknown peers are refused.

use std::fs;
use std::path::{Path, PathBuf};

use blockraft_blocks::{Block, HashCode};
use blockraft_log::LogStore;
use blockraft_log_rocksdb::{OpenError, RocksLog, RocksLogConfig};
use blockraft_node::{Consistency, Node, NotProposedReason, WriteError};
use blockraft_transport_quic::{Authority, Subject};
use blockraft_types::{GroupId, Incarnation};

use crate::data_dir::DataDir;
use crate::init::{InitOptions, InitializedCluster, run};
use crate::tests::addresses::member_addresses;
use crate::tests::settle::{WATCHDOG, eventually};
use crate::{ErrorKind, RaftConfig, Server};

fn form(dir: &Path) -> InitializedCluster {
    run(InitOptions { dir: dir.to_owned(), addresses: member_addresses(3) }).expect("formed")
}

/// Starts a member whose requests outlast the elections that a busy machine causes.
async fn serve(data_dir: &Path) -> Server {
    serve_with(data_dir, RaftConfig::default().with_request_timeout(WATCHDOG)).await
}

/// Starts a node whose requests must time out.
async fn serve_outsider(data_dir: &Path) -> Server {
    serve_with(data_dir, RaftConfig::default()).await
}

async fn serve_with(data_dir: &Path, config: RaftConfig) -> Server {
    let builder = Server::builder(data_dir).raft_config(config).set("election_min_ms", 400).set("election_max_ms", 800);
    // No reserved disk space, for small file systems.
    builder.set("disk_reserve_bytes", 0).start().await.expect("started")
}

/// Wipes the first member's data directory and makes another one under the same id, as with the authority's key but
/// without the old disk.
fn wipe_and_reissue(cluster: &Path, formed: &InitializedCluster) {
    let first = &formed.members[0];
    let mut identity = DataDir::open(&first.data_dir).expect("opened").identity.clone();
    fs::remove_dir_all(&first.data_dir).expect("wiped");
    let read = |name: &str| fs::read_to_string(cluster.join(name)).expect("readable");
    let authority = Authority::from_pem(formed.cluster, &read("ca.pem"), &read("ca.key")).expect("the authority");
    identity.incarnation = Incarnation::from_bytes([0xee; 16]);
    identity.members[0].incarnation = identity.incarnation;
    let subject = Subject::Node { cluster: identity.cluster, node: identity.node, incarnation: identity.incarnation };
    let credentials = authority.issue(&subject).expect("issued");
    DataDir::format(&first.data_dir, &identity, &credentials, &[3; 64]).expect("formatted");
}

/// Checks that the two others serve requests, while `outsider` reaches no member.
async fn gets_nowhere(outsider: &Node, others: [&Node; 2]) {
    let block = Block::hash(HashCode::Blake3, vec![7; 50_000]);
    others[0].put(block.clone()).await.expect("two of three take a put");
    let read = others[1].get(*block.multihash(), Consistency::Linearizable).await.expect("two of three confirm");
    assert_eq!(read.value.as_ref(), Some(&block));

    let unwanted = Block::hash(HashCode::Blake3, vec![1; 10]);
    let refused = outsider.put(unwanted.clone()).await.expect_err("no leader takes it");
    // The outcome is unknown if the timeout expires during an attempt, so the members confirm that it had no effect.
    let is_leaderless = matches!(refused, WriteError::NotProposed { reason: NotProposedReason::NoLeader, .. });
    assert!(is_leaderless || matches!(refused, WriteError::Unknown { .. }), "{refused:?}");
    assert_eq!(outsider.current_leader(), None);
    let read = others[0].get(*unwanted.multihash(), Consistency::Linearizable).await.expect("two of three confirm");
    assert_eq!(read.value, None);
    // The accepting end sends its Hello last. So after each dial by a member, the outsider has an open connection for
    // one round trip, until the member has read that Hello and refused it.
    let is_cut_off = || outsider.status().peers.iter().all(|peer| peer.connected.is_none());
    eventually("the members close their connections to the outsider", WATCHDOG, || is_cut_off().then_some(())).await;
    let received = outsider.status().driver.core.durable_index;
    assert!(received < others[0].status().commit_index(), "{outsider:?} received the put");
    let outsider = outsider.status().node();
    for other in others {
        let connected = other.status().peers.iter().any(|peer| peer.node == outsider && peer.connected.is_some());
        assert!(!connected, "{other:?} let it in");
    }
}

#[tokio::test]
async fn a_node_whose_blocks_are_gone_is_refused_by_name_and_nothing_is_made_in_their_place() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let formed = form(&parent.path().join("cluster"));
    let data_dir = &formed.members[0].data_dir;
    let blocks = data_dir.join("blocks");
    for remains in ["no folder", "an empty folder"] {
        fs::remove_dir_all(&blocks).expect("formed with the directory");
        if remains == "an empty folder" {
            fs::create_dir(&blocks).expect("made");
        }
        let Err(refused) = Server::builder(data_dir).start().await else { panic!("served with {remains}") };
        assert!(format!("{refused:#}").contains(&blocks.display().to_string()), "{refused:#}");
        assert_eq!(fs::read_dir(&blocks).map_or(0, Iterator::count), 0, "{remains}");
        fs::create_dir_all(&blocks).expect("made");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_node_under_its_old_id_is_refused_by_its_cluster() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let dir = parent.path().join("cluster");
    let formed = form(&dir);
    wipe_and_reissue(&dir, &formed);
    let [first, second, third] = &formed.members[..] else { panic!("three were formed") };
    let wiped = serve_outsider(&first.data_dir).await;
    let second = serve(&second.data_dir).await;
    let third = serve(&third.data_dir).await;
    gets_nowhere(&wiped.node, [&second.node, &third.node]).await;
    for running in [wiped, second, third] {
        running.shutdown().await.expect("stopped");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_of_another_cluster_at_a_members_address_is_refused() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let ours = form(&parent.path().join("ours"));
    // The same ids at the same addresses, under another authority.
    let addresses = ours.members.iter().map(|member| member.address).collect();
    let theirs = run(InitOptions { dir: parent.path().join("theirs"), addresses }).expect("formed");
    let outsider = serve_outsider(&theirs.members[0].data_dir).await;
    let second = serve(&ours.members[1].data_dir).await;
    let third = serve(&ours.members[2].data_dir).await;
    gets_nowhere(&outsider.node, [&second.node, &third.node]).await;
    for running in [outsider, second, third] {
        running.shutdown().await.expect("stopped");
    }
}

/// Cuts the last quarter off the newest file of a write-ahead log, as if the disk had lied about its syncs.
fn cut_write_ahead_log(log: &Path) {
    let files = fs::read_dir(log.join("db")).expect("a database").map(|file| file.expect("readable").path());
    let mut files: Vec<_> = files.filter(|path| path.extension().is_some_and(|extension| extension == "log")).collect();
    files.sort();
    let newest = files.pop().expect("a database has a write-ahead log");
    let bytes = fs::read(&newest).expect("readable");
    let written = bytes.iter().rposition(|byte| *byte != 0).expect("something was written") + 1;
    fs::write(newest, &bytes[..written * 3 / 4]).expect("writable");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_write_ahead_log_was_cut_makes_that_good_and_its_vote_counts_again() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let formed = form(&parent.path().join("cluster"));
    let [first, second, third] = &formed.members[..] else { panic!("three were formed") };
    let (first, second, third) = tokio::join!(serve(&first.data_dir), serve(&second.data_dir), serve(&third.data_dir));
    let blocks: Vec<Block> = (0..40_u8).map(|seed| Block::hash(HashCode::Blake3, vec![seed; 300])).collect();
    for block in &blocks {
        first.node.put(block.clone()).await.expect("put");
    }
    // The log of a follower is cut, whichever node leads.
    let mut nodes = [first, second, third];
    nodes.sort_by_key(|running| running.node.is_leader());
    let [unlucky, other, leader] = nodes;
    let last = leader.node.status().commit_index();
    eventually("the follower has all", WATCHDOG, || {
        (last <= unlucky.node.status().driver.core.durable_index).then_some(())
    })
    .await;
    let data_dir = formed.members[usize::try_from(unlucky.node.status().node().0).expect("small") - 1].data_dir.clone();
    let log = data_dir.join("log");
    unlucky.shutdown().await.expect("stopped");
    cut_write_ahead_log(&log);
    let cut = RocksLog::open_although(&log, RocksLogConfig::default(), |_, _| Ok(()))
        .expect("only its end is gone")
        .load(GroupId(0))
        .expect("readable")
        .expect("made");
    assert!(cut.lost_tail.is_some_and(|lost| cut.last.position.index < lost.index), "{cut:?}");

    let unlucky = serve(&data_dir).await;
    eventually("its log is made good", WATCHDOG, || {
        unlucky.node.status().driver.core.lost_tail.is_none().then_some(())
    })
    .await;
    // Without the repaired node's vote, no leader could be elected now.
    leader.shutdown().await.expect("stopped");
    other.node.put(Block::hash(HashCode::Blake3, vec![0xff; 300])).await.expect("two of three are a quorum");
    for block in &blocks {
        let read = unlucky.node.get(*block.multihash(), Consistency::Linearizable).await.expect("confirmed");
        assert_eq!(read.value.as_ref(), Some(block));
    }
    for running in [unlucky, other] {
        running.shutdown().await.expect("stopped");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_whose_write_ahead_log_was_cut_refuses_each_time_and_keeps_the_evidence() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let addresses = member_addresses(1);
    let formed = run(InitOptions { dir: parent.path().join("cluster"), addresses }).expect("formed");
    let data_dir = &formed.members[0].data_dir;
    let single_node = serve(data_dir).await;
    for seed in 0..40 {
        single_node.node.put(Block::hash(HashCode::Blake3, vec![seed; 300])).await.expect("put");
    }
    single_node.shutdown().await.expect("stopped");
    cut_write_ahead_log(&data_dir.join("log"));
    let files = || -> Vec<(PathBuf, Vec<u8>)> {
        let files =
            fs::read_dir(data_dir.join("log/db")).expect("a database").map(|file| file.expect("readable").path());
        // RocksDB writes a new info log at each opening.
        let files = files.filter(|path| !path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("LO")));
        let mut files: Vec<_> = files.map(|path| (path.clone(), fs::read(path).expect("readable"))).collect();
        files.sort();
        files
    };
    let evidence = files();
    for _ in 0..2 {
        let Err(refused) = Server::builder(data_dir).start().await else { panic!("it started") };
        assert_eq!(refused.kind(), ErrorKind::LogDamaged);
        assert!(matches!(refused.find_cause(), Some(OpenError::LostTail { .. })), "{refused:#}");
        assert!(format!("{refused:#}").contains("no quorum"), "{refused:#}");
        assert!(evidence == files(), "somebody wrote to the log");
    }
}
