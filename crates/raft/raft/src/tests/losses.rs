//! A member whose data is wiped, old, doubled or damaged takes no part.

use blockraft_transport::{Binding, Network, TransportOpener};
use blockraft_types::NodeId;

use crate::error::ErrorKind;
use crate::tests::group::{COMPACTION, Group, MANY, assert_error, pass};

#[tokio::test(start_paused = true)]
async fn a_wiped_member_does_not_vote_and_the_advice_replaces_it() {
    let mut group = Group::of(3).await;
    group.crash(3).await;
    group.write(1, 1).await;
    group.crash(1).await;
    group.crash(2).await;
    group.storages.remove(&2);
    group.start(2).await.unwrap();
    group.start(3).await.unwrap();
    assert_error(&group.stopped(2).await, ErrorKind::DataLost, "under a new id");
    assert_eq!(group[3].read(|_| ()).await.unwrap_err().kind(), ErrorKind::Unavailable);
    group.start(1).await.unwrap();
    assert_error(&group[3].add_member(NodeId(2), "host:2").await.unwrap_err(), ErrorKind::Unavailable, "new id");
    group.add(3, 4).await;
    group[3].remove_member(NodeId(2)).await.unwrap();
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn a_wiped_majority_founds_no_second_group() {
    let mut group = Group::of(3).await;
    group.isolate(3);
    for id in [1, 2] {
        group.crash(id).await;
        group.storages.remove(&id);
    }
    for id in [1, 2] {
        group.start(id).await.unwrap();
    }
    assert_eq!(group[1].read(|_| ()).await.unwrap_err().kind(), ErrorKind::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn a_wiped_initial_member_that_lists_only_itself_harms_no_peer_and_stops_once_they_reach_it() {
    let mut group = Group::of(1).await;
    group.add(1, 2).await;
    group.add(1, 3).await;
    group.isolate(1);
    group.crash(1).await;
    group.storages.remove(&1);
    group.start(1).await.unwrap();
    group[1].read(|_| ()).await.unwrap();
    group.reconnect(1);
    assert_error(&group.stopped(1).await, ErrorKind::DataLost, "different data directory");
    group.write(2, 1).await;
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn an_old_copy_is_refused_also_later_without_its_witness() {
    let mut group = Group::of(3).await;
    let [leader, follower, _] = group.roles();
    let old = group.storages[&follower].copy();
    group.write(follower, 3).await;
    group.crash(follower).await;
    // While the old connections last, the others take the next process for a possible clone, and respond a second
    // later.
    group.isolate(follower);
    pass(1).await;
    group.reconnect(follower);
    for is_witness_late in [false, true] {
        group.storages.insert(follower, old.copy());
        let refusal = if is_witness_late {
            group.start(follower).await.unwrap();
            group.network.reconnect(NodeId(follower), NodeId(leader));
            group.stopped(follower).await
        } else {
            group.start(follower).await.unwrap_err()
        };
        assert_error(&refusal, ErrorKind::DataLost, "behind its own past");
        group.isolate(follower);
        assert_error(&group.start(follower).await.unwrap_err(), ErrorKind::DataLost, "behind its own past");
    }
}

#[tokio::test(start_paused = true)]
async fn a_witness_remembers_over_a_shutdown_and_after_a_second_over_a_crash() {
    for crashes in [true, false] {
        let mut group = Group::of(3).await;
        let [leader, follower, other] = group.roles();
        let old = group.storages[&follower].copy();
        group.crash(other).await;
        group.write(leader, 1).await;
        group.crash(follower).await;
        if crashes {
            pass(1_100).await;
            group.crash(leader).await;
        } else {
            group.shut_down(leader).await;
        }
        group.storages.insert(follower, old);
        group.start(leader).await.unwrap();
        assert_eq!(group.start(follower).await.unwrap_err().kind(), ErrorKind::DataLost);
    }
}

#[tokio::test(start_paused = true)]
async fn of_two_processes_on_copies_the_earlier_is_refused() {
    let mut group = Group::of(3).await;
    let [leader, follower, _] = group.roles();
    let earlier = group.nodes.remove(&follower).unwrap();
    group.storages.insert(follower, group.storages[&follower].copy());
    let binding = group.traffic.lock().bindings[&follower].clone();
    group.start(follower).await.unwrap();
    group.write(follower, 1).await;
    group.check().await;
    assert!(earlier.read(|_| ()).await.is_err());

    // A network has one endpoint for an id, so the test dials in the name of the earlier process.
    let later = group.traffic.lock().bindings[&follower].clone();
    for (binding, is_admitted) in [(binding, false), (later, true)] {
        assert_eq!(connects(&group.network, binding, leader).await, is_admitted);
    }
}

async fn connects(network: &Network, binding: Binding, to: u64) -> bool {
    let transport = network.clone().open(binding).await.unwrap();
    transport.set_peer(NodeId(to), Some(network.address()));
    transport.peers().iter().any(|peer| peer.node == NodeId(to) && peer.connected.is_some())
}

#[tokio::test(start_paused = true)]
async fn every_damage_of_identity_and_snapshot_is_a_loss() {
    let mut group = Group::of(1).await;
    group.write(1, 20).await;
    pass(COMPACTION).await;
    group.shut_down(1).await;
    let storage = group.storages[&1].clone();
    for name in ["identity", "snapshot"] {
        let intact = storage.open().0.read(name).unwrap();
        for at in 0..intact.len() {
            let mut flipped = intact.clone();
            flipped[at] ^= 1;
            for damaged in [&flipped, &intact[..at]] {
                storage.open().0.replace(name, damaged).unwrap();
                assert_error(&group.start(1).await.unwrap_err(), ErrorKind::DataLost, &format!("`{name}` is damaged"));
            }
        }
        storage.open().0.remove(name).unwrap();
        assert_error(&group.start(1).await.unwrap_err(), ErrorKind::DataLost, "under a new id");
        storage.open().0.replace(name, &intact).unwrap();
    }
    assert_eq!(group.host(1).lock().restores, 0);
    storage.open().0.replace("witness", b"damaged").unwrap();
    group.start(1).await.unwrap();
    group.write(1, MANY).await;
    group.check().await;
}
