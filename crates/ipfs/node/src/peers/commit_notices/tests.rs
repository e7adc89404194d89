//! Commit notices, in virtual time.

use std::sync::Arc;

use blockraft_types::message::{AppendEntries, Heartbeat, ReadRound, ReplicationStreamEpoch, TimeoutNow};
use blockraft_types::{ChainDigest, GroupId, LogIndex, Message, NodeId, Position, Term};
use bytes::Bytes;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::time::{Instant, advance};

use super::{CommitNotices, HOLD, Outbox, SendOutcome};

#[derive(Debug)]
struct Recorder(UnboundedSender<Message>);

impl Outbox for Recorder {
    fn send(&self, _: NodeId, _: GroupId, message: Message, _: Vec<Bytes>) -> SendOutcome {
        self.0.send(message).unwrap();
        SendOutcome::Queued
    }
}

struct Leader {
    outbox: Arc<CommitNotices<Recorder>>,
    sent: UnboundedReceiver<Message>,
}

impl Leader {
    /// A leader whose last append followed a notice at once.
    fn busy() -> Self {
        let (recorder, sent) = mpsc::unbounded_channel();
        let mut leader = Self { outbox: CommitNotices::start(Recorder(recorder)), sent };
        let messages = [heartbeat(1, 0), heartbeat(1, 1), append(1)];
        assert_eq!(leader.send(&messages), messages);
        leader
    }

    /// The messages that leave at once.
    fn send(&mut self, messages: &[Message]) -> Vec<Message> {
        for message in messages {
            assert_eq!(self.outbox.send(NodeId(2), GroupId(0), message.clone(), Vec::new()), SendOutcome::Queued);
        }
        core::iter::from_fn(|| self.sent.try_recv().ok()).collect()
    }
}

fn heartbeat(round: u64, commit: u64) -> Message {
    let round = ReadRound(round);
    let commit = LogIndex(commit);
    Message::Heartbeat(Heartbeat { term: Term(1), round, commit, held_by_all: LogIndex::ZERO })
}

fn append(commit: u64) -> Message {
    Message::AppendEntries(AppendEntries {
        term: Term(1),
        stream: ReplicationStreamEpoch(1),
        prev: Position::ZERO,
        prev_chain: ChainDigest::from_bytes([0; 16]),
        heads: Vec::new(),
        leader_commit: LogIndex(commit),
    })
}

#[tokio::test(start_paused = true)]
async fn an_append_or_a_new_round_replaces_a_held_notice() {
    let mut leader = Leader::busy();
    assert_eq!(leader.send(&[heartbeat(1, 2), append(2)]), [append(2)]);
    assert_eq!(leader.send(&[heartbeat(1, 3), heartbeat(2, 3)]), [heartbeat(2, 3)]);
    assert_eq!(leader.send(&[heartbeat(2, 4)]), [heartbeat(2, 4)], "a read may wait for this notice");
}

#[tokio::test(start_paused = true)]
async fn the_last_notice_leaves_in_bounded_time_and_the_next_at_once() {
    let mut leader = Leader::busy();
    let begun = Instant::now();
    assert_eq!(leader.send(&[heartbeat(1, 2)]), []);
    assert_eq!(leader.sent.recv().await, Some(heartbeat(1, 2)));
    assert!(begun.elapsed() <= 2 * HOLD);
    let messages = [append(2), heartbeat(1, 3)];
    assert_eq!(leader.send(&messages), messages);
    advance(HOLD).await;
    let messages = [append(3), heartbeat(1, 4)];
    assert_eq!(leader.send(&messages), messages);
}

#[tokio::test(start_paused = true)]
async fn no_other_message_overtakes_a_held_notice() {
    let messages = [heartbeat(1, 2), Message::TimeoutNow(TimeoutNow { term: Term(1), last: Position::ZERO })];
    assert_eq!(Leader::busy().send(&messages), messages);
}
