//! Opens the data of an earlier version, which had only the commands up to `SetLimit`.
//!
//! `stored.tar.xz` is the directory of a single member with a limit of 1 MiB. It stored, read, deleted and replaced entries of
//! 200,000 bytes, and was killed after a client had announced 400,000 bytes and sent none.

use blockraft_flatfs::Flatfs;
use blockraft_log_file::FileLog;
use blockraft_raft::{Network, NodeId, RaftNode};
use blockraft_raft_blocks::CidBlocks;
use blockraft_table_redb::RedbTable;
use build_cache::cache::Cache;
use build_cache::command::Command;
use build_cache::records::{LeaseId, ObjectId, cost, usage};
use lzma_rust2::XzReader;

use crate::members::{get, names, put};

#[tokio::test]
async fn the_log_of_an_earlier_version_replays_to_the_same_state() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path();
    tar::Archive::new(XzReader::new(&include_bytes!("stored.tar.xz")[..], false)).unpack(data).unwrap();
    let store = Flatfs::open(data.join("blocks")).unwrap();
    let table = RedbTable::open(data.join("raft/state.redb")).unwrap();
    let builder = RaftNode::builder(NodeId(1), CidBlocks::on_disk(store, table).unwrap().with_state());
    let builder = builder.members("1=127.0.0.1:26410").transport(Network::new());
    let member = Cache::new(builder.on_disk(data.join("raft"), FileLog::opener()).start().await.unwrap());
    member.node.wait_for(|_| Some(())).await.unwrap();

    let name = |number: u8| format!("ac/{number:064x}");
    assert_eq!(names(&member).await, [0, 5, 6].map(name));
    let usage = member.read(usage).await.unwrap();
    assert_eq!((usage.limit, usage.used, usage.leased), (1 << 20, 3 * cost(200_000) + cost(400_000), cost(400_000)));
    for (number, byte) in [(5, 7), (6, 6)] {
        assert!(get(&member, &name(number)).await.unwrap() == [byte; 200_000]);
    }
    put(&member, &name(9), &[9; 200_000]).await.unwrap();
    assert_eq!(names(&member).await, [5, 6, 9].map(name));
    member.node.shutdown().await;
}

#[test]
fn commands_keep_their_bytes() {
    let lease = LeaseId(1);
    let object = ObjectId(2);
    let commands: [(Command, &[u8]); _] = [
        (Command::Begin { lease, name: "a".into(), size: 3 }, b"\x00\x01\x01a\x03"),
        (Command::Append { object, index: 3 }, b"\x01\x02\x03"),
        (Command::Commit { object }, b"\x02\x02"),
        (Command::Open { lease, name: "a".into() }, b"\x03\x01\x01a"),
        (Command::Renew { lease }, b"\x04\x01"),
        (Command::Close { lease }, b"\x05\x01"),
        (Command::Expire { lease, renewals: 3 }, b"\x06\x01\x03"),
        (Command::Delete { object }, b"\x07\x02"),
        (Command::Sweep, b"\x08"),
        (Command::SetLimit { bytes: 3 }, b"\x09\x03"),
        (Command::Start { lease, name: "a".into(), size: 3 }, b"\x0a\x01\x01a\x03"),
        (Command::Reserve { object, size: 3 }, b"\x0b\x02\x03"),
        (Command::Touch { names: vec!["a".into()] }, b"\x0c\x01\x01a"),
    ];
    for (command, bytes) in commands {
        assert_eq!(postcard::to_vec(&command).unwrap(), bytes, "{command:?}");
    }
}
