use alloc::vec::Vec;

use blockraft_types::message::{AppendEntriesReply, AppendVerdict, HeartbeatReply, ReadRound, ReplicationStreamEpoch};
use blockraft_types::{GroupId, LogIndex, Message, NodeId, PersistBatchNumber, Term};

use super::Outbox;
use crate::ready::Ready;
use crate::sealed::MessageAwaitingPersist;

fn matched(term: u64, match_index: u64) -> Message {
    let verdict = AppendVerdict::Matched { match_index: LogIndex(match_index) };
    Message::AppendEntriesReply(AppendEntriesReply { term: Term(term), stream: ReplicationStreamEpoch(1), verdict })
}

fn heartbeat_reply(term: u64) -> Message {
    let round = ReadRound(1);
    let last_durable = LogIndex(0);
    Message::HeartbeatReply(HeartbeatReply { term: Term(term), round, waiting_for: None, last_durable })
}

/// Seals messages to node 1 under batch 3, which is not handed out yet, and returns how many messages are left
/// afterwards.
fn sealed(messages: &[Message]) -> usize {
    let mut outbox = Outbox::default();
    for message in messages {
        outbox.seal(GroupId(0), PersistBatchNumber(3), PersistBatchNumber(2), NodeId(1), message.clone());
    }
    assert!(take_sealed(&mut outbox, PersistBatchNumber(2)).is_empty());
    take_sealed(&mut outbox, PersistBatchNumber(3)).len()
}

fn take_sealed(outbox: &mut Outbox, issued: PersistBatchNumber) -> Vec<MessageAwaitingPersist> {
    let mut ready = Ready::default();
    outbox.hand_out(issued, &mut ready);
    ready.sealed
}

#[test]
fn what_waits_for_a_busy_disk_is_bounded_by_what_still_matters() {
    assert_eq!(sealed(&[matched(1, 1), matched(1, 2), matched(1, 3)]), 1, "acknowledgements are cumulative");
    assert_eq!(sealed(&[matched(1, 3), matched(1, 2)]), 2, "but an earlier one replaces no later one");
    assert_eq!(sealed(&[matched(1, 1), heartbeat_reply(1), heartbeat_reply(1)]), 2, "one answer of each kind");
    assert_eq!(sealed(&[matched(1, 1), heartbeat_reply(1), matched(2, 1)]), 1, "nobody waits for an older term");
}

#[test]
fn a_sealed_message_waits_for_its_batch() {
    let mut outbox = Outbox::default();
    outbox.send(NodeId(1), heartbeat_reply(1));
    outbox.seal(GroupId(0), PersistBatchNumber(1), PersistBatchNumber(0), NodeId(1), matched(1, 1));
    assert_eq!(outbox.messages.len(), 1);
    assert!(take_sealed(&mut outbox, PersistBatchNumber(0)).is_empty());
    assert_eq!(take_sealed(&mut outbox, PersistBatchNumber(1)).len(), 1);
}
