//! Commands take effect once, and errors keep their promises.

use core::time::Duration;

use blockraft_types::NodeId;
use blockraft_types::frames::node::NodeMessage;
use tokio::task::JoinSet;

use crate::batch::COMMAND_BYTES_MAX;
use crate::error::ErrorKind;
use crate::tests::group::{Group, MANY, assert_error, pass};
use crate::tests::list::Command;

#[tokio::test(start_paused = true)]
async fn concurrent_callers_at_all_members_get_their_own_replies() {
    let group = Group::of(3).await;
    let mut callers = JoinSet::new();
    for number in 0..300 {
        let node = group[number % 3 + 1].clone();
        callers.spawn(async move {
            pass(number % 20).await;
            let length = node.append_entry(Command::Push(number)).await.unwrap();
            assert_eq!(node.read_stale(|list| list.numbers[length - 1]).await.unwrap(), number);
        });
    }
    callers.join_all().await;
    assert_eq!(group[1].read(|list| list.numbers.len()).await.unwrap(), 301);
}

#[tokio::test(start_paused = true)]
async fn no_caller_waits_for_a_heartbeat_although_idle_followers_do() {
    let group = Group::of(3).await;
    let [leader, writer, reader] = group.roles();
    let began = tokio::time::Instant::now();
    group.write(leader, 100).await;
    group.write(writer, 100).await;
    assert_eq!(group[reader].read(|list| list.numbers.len()).await.unwrap(), 201);
    // A message takes a millisecond. The writes need 600 in a row, and a heartbeat comes every 50.
    assert!(began.elapsed() < Duration::from_millis(625), "{:?}", began.elapsed());
    group.write(leader, 100).await;
    pass(60).await;
    assert_eq!(group[reader].read_stale(|list| list.numbers.len()).await.unwrap(), 301);
}

#[tokio::test(start_paused = true)]
async fn the_largest_commands_pass_a_full_queue_and_a_larger_one_is_refused() {
    let mut group = Group::of(3).await;
    let [_, follower, away] = group.roles();
    group.crash(away).await;
    // The variant takes one byte, and the length four.
    let of_bytes = |bytes: usize| Command::Ignore("x".repeat(bytes - 5));
    let refusal = group[follower].append_entry(of_bytes(COMMAND_BYTES_MAX + 1)).await.unwrap_err();
    assert_error(&refusal, ErrorKind::TooLarge, "split it");
    let call = |_| {
        let node = group[follower].clone();
        async move { node.append_entry(of_bytes(COMMAND_BYTES_MAX)).await.unwrap() }
    };
    (0..5).map(call).collect::<JoinSet<_>>().join_all().await;
    group.write(follower, 1).await;
}

#[tokio::test(start_paused = true)]
pub(super) async fn an_oversized_command_is_refused_without_a_copy() {
    let group = Group::of(1).await;
    let command = Command::Ignore("x".repeat(4 * COMMAND_BYTES_MAX));
    let mut call = None;
    let allocated = allocation_counter::measure(|| call = Some(group[1].append_entry(command))).bytes_total;
    assert!(allocated < 10_000, "the refusal allocated {allocated} bytes");
    assert_error(&call.unwrap().await.unwrap_err(), ErrorKind::TooLarge, "split it");
}

#[tokio::test(start_paused = true)]
async fn a_command_that_cannot_be_decoded_never_reaches_the_log() {
    let group = Group::of(1).await;
    assert_error(&group[1].append_entry(Command::Unreadable).await.unwrap_err(), ErrorKind::Invalid, "can't decode");
    group.write(1, 1).await;
}

#[tokio::test(start_paused = true)]
async fn lost_and_doubled_forwards_and_responses_take_effect_once() {
    let group = Group::of(3).await;
    let [_, follower, _] = group.roles();
    let losses: [fn(&NodeMessage) -> bool; 3] = [
        |message| matches!(message, NodeMessage::Forward(_)),
        |message| matches!(message, NodeMessage::ForwardReply(_)),
        |message| matches!(message, NodeMessage::ReadIndexReply(_)),
    ];
    for loss in losses {
        group.traffic.lock().loses = Some(loss);
        group.write(follower, 1).await;
        group.check().await;
        assert!(group.traffic.lock().loses.is_none());
    }
    group.traffic.lock().doubles_requests = true;
    group.write(follower, 3).await;
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn an_overtaken_batch_is_sent_again() {
    let group = Group::of(3).await;
    let follower = &group[group.roles()[1]];
    // The first command of a kind is sent alone.
    follower.append_entry(Command::Push(2)).await.unwrap();
    group.traffic.lock().loses = Some(|message| matches!(message, NodeMessage::Forward(_)));
    let later = async {
        pass(100).await;
        follower.append_entry(Command::Push(3)).await.unwrap()
    };
    let (overtaken, later) = tokio::join!(follower.append_entry(Command::Push(4)), later);
    assert_eq!((later, overtaken.unwrap()), (3, 4));
    pass(2_000).await;
    assert_eq!(follower.read(|list| list.numbers.clone()).await.unwrap(), [1, 2, 3, 4]);
}

#[tokio::test(start_paused = true)]
async fn the_end_of_a_leader_gives_callers_at_other_members_no_error() {
    let mut group = Group::of(3).await;
    for moment in 20..36 {
        let [leader, follower, _] = group.roles();
        let writer = group.keep_writing(follower, Duration::ZERO);
        pass(moment / 2).await;
        if moment % 2 == 0 {
            group.crash(leader).await;
        } else {
            group.shut_down(leader).await;
        }
        writer.await.unwrap();
        group.start(leader).await.unwrap();
        group.check().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_leaves_no_outcome_unknown() {
    let mut group = Group::of(3).await;
    for moment in 10..16 {
        let id = group.roles()[moment % 2];
        let writer = group.keep_writing(id, Duration::ZERO);
        pass(moment as u64).await;
        group.shut_down(id).await;
        assert_error(&writer.await.unwrap_err(), ErrorKind::Stopped, "shut down");
        group.start(id).await.unwrap();
        group.check().await;
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_majority_only_a_sent_command_is_unknown() {
    let group = Group::of(3).await;
    let [leader, follower, _] = group.roles();
    group.write(follower, 2).await;
    group.network.cut(NodeId(leader), NodeId(follower));
    assert_eq!(group[follower].append_entry(Command::Push(4)).await.unwrap_err().kind(), ErrorKind::Unknown);
    assert_eq!(group[follower].append_entry(Command::Push(5)).await.unwrap_err().kind(), ErrorKind::Unavailable);
    group.network.heal(NodeId(leader), NodeId(follower));
    assert_eq!(group[follower].append_entry(Command::Push(6)).await.unwrap(), 5);
    assert_eq!(group[leader].read(|list| list.numbers.clone()).await.unwrap(), [1, 2, 3, 4, 6]);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_does_not_wait_for_a_silent_leader() {
    let mut group = Group::of(3).await;
    let [leader, follower, _] = group.roles();
    group.write(follower, 2).await;
    group.network.cut(NodeId(follower), NodeId(leader));
    let writer = group.keep_writing(follower, Duration::ZERO);
    pass(10).await;
    group.shut_down(follower).await;
    assert_eq!(writer.await.unwrap_err().kind(), ErrorKind::Unknown);
}

#[tokio::test(start_paused = true)]
async fn an_isolated_leader_serves_only_stale_reads() {
    let group = Group::of(3).await;
    let [leader, ..] = group.roles();
    group.isolate(leader);
    assert_error(&group[leader].read(|_| ()).await.unwrap_err(), ErrorKind::Unavailable, "majority");
    assert_eq!(group[leader].read_stale(|list| list.numbers.len()).await.unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_first_write_at_a_lagging_member_succeeds() {
    let mut group = Group::of(3).await;
    let [leader, follower, _] = group.roles();
    group.write(follower, 3).await;
    group.crash(follower).await;
    group.write(leader, MANY).await;
    group.start(follower).await.unwrap();
    group.write(follower, 1).await;

    pass(500).await;
    group.isolate(follower);
    group.write(leader, MANY).await;
    group.reconnect(follower);
    group.traffic.lock().chunk_time = Duration::from_millis(20);
    group.write(follower, 1).await;
    group.check().await;
    assert_eq!(group.traffic.lock().transfers.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_apply_stops_the_member_and_hides_its_state() {
    let mut group = Group::of(3).await;
    group.host(2).lock().failing = Some("apply");
    group.write(1, 1).await;
    assert_error(&group[2].read(|_| ()).await.unwrap_err(), ErrorKind::Failed, "panicked");
    assert_error(&group[2].read_stale(|_| ()).await.unwrap_err(), ErrorKind::Failed, "panicked");
    assert_error(&group[2].append_entry(Command::Push(0)).await.unwrap_err(), ErrorKind::Failed, "panicked");
    group.start(2).await.unwrap();
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn dropping_the_last_handle_drops_the_application() {
    let mut group = Group::of(1).await;
    assert_eq!(std::sync::Arc::strong_count(group.host(1)), 2);
    group.nodes.clear();
    pass(100).await;
    assert_eq!(std::sync::Arc::strong_count(group.host(1)), 1);
}

#[tokio::test(start_paused = true)]
async fn all_futures_can_be_spawned() {
    fn is_send(_: impl Send) {}
    let mut group = Group::of(1).await;
    is_send(group.builder(1).start());
    let node = &group[1];
    is_send((node.read(|_| ()), node.members(), node.stopped(), node.shutdown()));
    is_send((node.add_member(NodeId(2), "host:2"), node.remove_member(NodeId(2))));
}
