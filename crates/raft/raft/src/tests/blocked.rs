//! A blocked state machine holds up neither membership changes nor leadership transfer.

use core::time::Duration;
use std::sync::{Arc, mpsc};

use blockraft_driver::RaftConfig;
use blockraft_log::MemoryDisk;
use blockraft_peers::IncomingPeerWork;
use blockraft_transport::{Incoming, Network};
use blockraft_types::frames::node::{self, ForwardRequest, NodeMessage};
use blockraft_types::{NodeId, RemoteRequestId};
use bytes::Bytes;
use tempfile::TempDir;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::node::RaftNode;
use crate::storage::identity::GROUP;
use crate::tests::group::{Group, TEST_TIMEOUT, soon};
use crate::tests::list::{Command, List};

#[tokio::test(start_paused = true)]
async fn forwards_that_wait_at_the_leader_starve_no_other_request_and_are_awaited_by_finish() {
    let group = Group::of(3).await;
    let [leader, follower, other] = group.roles();
    let running = group[leader].if_running().unwrap();
    let from = group[follower].shared().writes.own;
    let forward = |counter| {
        let ticket = RemoteRequestId { incarnation: from.incarnation, boot: from.boot, counter };
        let forward =
            ForwardRequest { group: GROUP, ticket, term: running.role().term, commands: Bytes::from_static(b"x") };
        let frame = node::encode(&NodeMessage::Forward(forward)).unwrap();
        running.requests.take(Incoming::Message { from, frame }, |_, _, _| {})
    };
    let waiting: Vec<IncomingPeerWork> = (1_000_000..1_010_000).map_while(forward).collect();
    assert!((1..10_000).contains(&waiting.len()), "the limit is reached");

    group[follower].read(|_| ()).await.unwrap();
    group[follower].demote_member(NodeId(other)).await.unwrap();
    group[follower].remove_member(NodeId(other)).await.unwrap();

    let began = Instant::now();
    let time = Duration::from_secs(1);
    running.requests.finish(time).await;
    assert!(time <= began.elapsed());
}

/// Only members on directories have an apply thread that can block.
#[tokio::test]
async fn a_member_with_a_blocked_state_machine_changes_members_and_transfers_leadership() {
    let network = Network::new();
    let directories = [(); 3].map(|()| TempDir::new().unwrap());
    let start = async |id: u64| {
        let builder = RaftNode::builder(NodeId(id), List::on(&Arc::default())).transport(network.clone());
        let builder = (1..=id.max(2)).fold(builder, |builder, id| builder.members(format!("{id}=host:{id}")));
        let builder = builder.config(RaftConfig::default().with_request_timeout(TEST_TIMEOUT));
        builder
            .on_disk(directories[usize::try_from(id - 1).unwrap()].path(), |_| Ok(MemoryDisk::new().open()))
            .start()
            .await
            .unwrap()
    };
    let (blocked, free) = tokio::join!(start(1), start(2));
    let [one, two, three] = [1, 2, 3].map(NodeId);
    blocked.transfer_leadership(one).await.unwrap();
    let (reading, is_reading) = oneshot::channel();
    let (release, released) = mpsc::channel();
    let read = blocked.read_blocking(move |_| {
        reading.send(()).unwrap();
        released.recv_timeout(TEST_TIMEOUT)
    });
    let operate = async {
        is_reading.await.unwrap();
        free.append_entry(Command::Push(1)).await.unwrap();
        // A reply may arrive before the applied index is published, which a read waits for.
        free.read(|_| ()).await.unwrap();
        let written = free.stats().last_applied;
        let new = start(3).await;
        // First as the leader, and then as a follower.
        for leader in [one, two] {
            blocked.transfer_leadership(leader).await.unwrap();
            blocked.add_learner(three, "host:3").await.unwrap();
            blocked.add_member(three, "host:3").await.unwrap();
            assert!(blocked.members().await.unwrap().is_voter(three));
            blocked.demote_member(three).await.unwrap();
            blocked.set_voters([one, two, three]).await.unwrap();
            free.demote_member(three).await.unwrap();
        }
        assert!(blocked.stats().last_applied < written);
        release.send(()).unwrap();
        new
    };
    let (read, new) = soon(async { tokio::join!(read, operate) }).await;
    assert_eq!(read.unwrap(), Ok(()));
    for node in [blocked, free, new] {
        node.shutdown().await;
    }
}
