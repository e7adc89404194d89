//! Demotion, and changes of several voters in one call.

use core::time::Duration;

use blockraft_types::{LogIndex, NodeId, Role};

use crate::error::{Error, ErrorKind};
use crate::message::Message;
use crate::tests::group::{Group, MANY, assert_error, pass, until};

async fn set_voters(group: &Group, at: u64, ids: &[u64]) -> Result<(), Error> {
    group[at].set_voters(ids.iter().copied().map(NodeId)).await
}

/// Every running member knows exactly these voters, and all other members as learners.
async fn assert_voters(group: &Group, ids: &[u64]) {
    let mut ids = Vec::from_iter(ids.iter().copied().map(NodeId));
    ids.sort();
    for node in group.nodes.values() {
        let members = node.members().await.unwrap();
        assert!(members.voters.keys().eq(&ids) && !members.is_joint(), "{members:?}");
        assert_eq!(members.learners.len() + ids.len(), group.storages.len(), "{members:?}");
    }
}

async fn add_learner(group: &mut Group, id: u64) {
    group.start(id).await.unwrap();
    group[1].add_learner(NodeId(id), format!("host:{id}")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn any_member_demotes_any_without_a_failed_write_and_promotes_it_again() {
    for (caller, demoted) in [(0, 0), (0, 1), (1, 0), (1, 1), (1, 2)] {
        let group = Group::of(3).await;
        let [caller, demoted] = [caller, demoted].map(|role| group.roles()[role]);
        let writer = group.keep_writing(demoted, Duration::from_millis(5));
        for _ in 0..2 {
            group[caller].demote_member(NodeId(demoted)).await.unwrap();
        }
        assert_voters(&group, &[demoted % 3 + 1, (demoted + 1) % 3 + 1]).await;
        assert_eq!(group[demoted].stats().state, Role::Learner);
        group[caller].add_member(NodeId(demoted), format!("host:{demoted}")).await.unwrap();
        assert_voters(&group, &[1, 2, 3]).await;
        writer.await.unwrap();
        group.check().await;
    }
}

#[tokio::test(start_paused = true)]
async fn all_voters_are_replaced_in_one_step_once_the_learners_have_caught_up() {
    let mut group = Group::of(2).await;
    group.write(1, MANY).await;
    pass(1_000).await;
    group.traffic.lock().chunk_time = Duration::from_secs(12);
    for id in [3, 4] {
        add_learner(&mut group, id).await;
    }
    let before = group[1].last_entry().unwrap().index;
    set_voters(&group, 1, &[3, 4]).await.unwrap();
    assert_voters(&group, &[3, 4]).await;
    pass(100).await;
    assert_eq!(group[1].last_entry().unwrap().index.since(before), 3, "two configurations and a new leader's entry");
    for id in [1, 2] {
        group.crash(id).await;
    }
    group.write(3, MANY).await;
    group.traffic.lock().chunk_time = Duration::ZERO;
    group.start(1).await.unwrap();
    assert_voters(&group, &[3, 4]).await;
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn wrong_sets_of_voters_are_refused() {
    let group = Group::of(2).await;
    group[1].demote_member(NodeId(2)).await.unwrap();
    for at in [1, 2] {
        assert_error(&group[at].demote_member(NodeId(1)).await.unwrap_err(), ErrorKind::Invalid, "no voter");
        assert_error(&group[at].demote_member(NodeId(9)).await.unwrap_err(), ErrorKind::Invalid, "not a member");
        assert_error(&set_voters(&group, at, &[]).await.unwrap_err(), ErrorKind::Invalid, "no voter");
        let endless = group[at].set_voters((1..10_000).map(NodeId)).await;
        assert_error(&endless.unwrap_err(), ErrorKind::Invalid, "3 is not a member");
    }
    assert_voters(&group, &[1]).await;
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_new_majority_changes_nothing() {
    // At first the leader begins the change, and has to revert it.
    for (downtime, words) in [(0, "reverted"), (5_000, "is not responding")] {
        let mut group = Group::of(3).await;
        let [leader, follower, down] = group.roles();
        group.crash(down).await;
        pass(downtime).await;
        assert_error(&set_voters(&group, follower, &[leader, down]).await.unwrap_err(), ErrorKind::Unavailable, words);
        assert_voters(&group, &[1, 2, 3]).await;
        group[follower].demote_member(NodeId(down)).await.unwrap();
        group.write(follower, 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn of_two_concurrent_sets_one_is_a_conflict_and_concurrent_demotions_add_up() {
    let group = Group::of(3).await;
    let [leader, one, other] = group.roles();
    let sets = [[leader, one], [leader, other]];
    let (won, error) = match tokio::join!(set_voters(&group, one, &sets[0]), set_voters(&group, other, &sets[1])) {
        (Ok(()), Err(error)) => (sets[0], error),
        (Err(error), Ok(())) => (sets[1], error),
        both => panic!("{both:?}"),
    };
    assert_error(&error, ErrorKind::Conflict, "another call");
    assert_voters(&group, &won).await;

    set_voters(&group, one, &[1, 2, 3]).await.unwrap();
    tokio::try_join!(group[one].demote_member(NodeId(one)), group[other].demote_member(NodeId(other))).unwrap();
    assert_voters(&group, &[leader]).await;
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_missed_its_own_change_does_not_undo_the_next_one() {
    for promotes in [false, true] {
        let mut group = Group::of(3).await;
        add_learner(&mut group, 4).await;
        let [leader, one, target] = group.roles();
        let change = async |at: u64, promotes| match promotes {
            true => group[at].add_member(NodeId(target), format!("host:{target}")).await,
            false => group[at].demote_member(NodeId(target)).await,
        };
        change(leader, !promotes).await.unwrap();
        // The caller waits for the response, and doesn't look at its log meanwhile.
        group.traffic.lock().drops = Some(|message| matches!(message, Message::SetVotersResponse { .. }));
        let undo = async {
            until(|| group[one].peers().iter().any(|peer| peer.id.0 == target && peer.is_voter == promotes)).await;
            change(leader, !promotes).await.unwrap();
        };
        let (missed, ()) = tokio::join!(change(4, promotes), undo);
        assert_error(&missed.unwrap_err(), ErrorKind::Unavailable, "overtaken");
        assert_eq!(group[4].members().await.unwrap().is_voter(NodeId(target)), !promotes);
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_request_changes_nothing() {
    let group = Group::of(3).await;
    let [leader, follower, _] = group.roles();
    let running = group[follower].if_running().unwrap();
    let request = Message::SetVoters { token: 0, based_on: LogIndex::ZERO, voters: [NodeId(leader)].into() };
    for voters in [&[leader][..], &[1, 2, 3]] {
        request.send(NodeId(leader), running.transport.as_ref());
        pass(100).await;
        assert_voters(&group, voters).await;
        set_voters(&group, follower, &[1, 2, 3]).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_survives_a_restart_of_all_members_in_the_joint_configuration() {
    let mut group = Group::of(3).await;
    let [leader, follower, down] = group.roles();
    group.crash(down).await;
    let node = group[leader].clone();
    let call = tokio::spawn(async move { node.set_voters([follower, down].map(NodeId)).await });
    until(|| group[follower].if_running().unwrap().membership().is_joint()).await;
    pass(10).await;
    for id in [leader, follower] {
        group.crash(id).await;
    }
    call.await.unwrap().unwrap_err();
    for id in 1..=3 {
        group.start(id).await.unwrap();
    }
    group.write(leader, 1).await;
    pass(100).await;
    assert_voters(&group, &[follower, down]).await;
    group.check().await;
}

#[cfg(mutations)]
#[test]
fn each_mutation_that_undoes_a_concurrent_change_is_noticed() {
    for (mutation, test) in [
        ("ConflictIgnored", of_two_concurrent_sets_one_is_a_conflict_and_concurrent_demotions_add_up as fn()),
        ("OvertakenChangeRepeated", a_caller_that_missed_its_own_change_does_not_undo_the_next_one),
    ] {
        blockraft_peers::mutations::choose(Some(mutation));
        assert!(std::panic::catch_unwind(test).is_err(), "{mutation}");
    }
}
