use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_driver::high_water::{HighWaterMark, HighWaterMarks};
use blockraft_driver::rollback_check::{RollbackCheck, RolledBack};
use blockraft_driver::{Outbox, TransportOutbox};
use blockraft_transport::{Bulk, BulkError, Incoming, Network, Peer, PeerAddress, PeerStatus, SendError, Transport};
use blockraft_types::frames::node::{self, HighWaterReply, NodeMessage};
use blockraft_types::message::{CampaignId, CampaignReason, ElectionPhase, RequestVote, RequestVoteReply, VoteVerdict};
use blockraft_types::{BootNonce, GroupId, Incarnation, LogIndex, Membership, Message, NodeId, Position, Term};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::{RollbackGuard, RollbackGuardedOutbox};
use crate::parts::MultipartMessageTransfers;
use crate::removal_fence::RemovalFence;

fn peer(node: u64) -> Peer {
    Peer { node: NodeId(node), incarnation: Incarnation::from_bytes([node as u8; 16]), boot: BootNonce(node) }
}

fn past(term: u64, index: u64) -> HighWaterMark {
    HighWaterMark { term: Term(term), voted_for: None, index: LogIndex(index) }
}

/// A node at term 5 and entry 50, about to ask the others.
fn starting<const N: usize>(transport: Arc<dyn Transport>, node: u64, others: [u64; N]) -> RollbackGuard {
    let own = peer(node);
    let check = Mutex::new(RollbackCheck::new(own.node, past(5, 50), others.map(NodeId).into()));
    let marks = Mutex::new(HighWaterMarks::default());
    let parts = MultipartMessageTransfers::new(Arc::clone(&transport), GroupId(0));
    let fence = Arc::new(RemovalFence::new(own.node, Membership::default(), &transport));
    RollbackGuard {
        transport,
        own,
        group: GroupId(0),
        parts,
        forwarded: None,
        fence,
        check,
        marks,
        starts: Arc::default(),
    }
}

/// Node 2 responds with `remembered`, but loses the first request.
async fn remembers(network: &Network, remembered: HighWaterMark) {
    let endpoint = network.endpoint(peer(2));
    let mut lost = false;
    while let Some(incoming) = endpoint.receive().await {
        let Incoming::Message { from, frame } = incoming else { continue };
        let Ok(NodeMessage::Recall(question)) = node::decode(frame) else { panic!("something else is said") };
        if !lost {
            lost = true;
            continue;
        }
        let HighWaterMark { term, voted_for, index } = remembered;
        let reply = HighWaterReply { group: question.group, ticket: question.ticket, term, voted_for, index };
        let _gone = endpoint.send(from.node, node::encode(&NodeMessage::RecallReply(reply)).unwrap());
    }
}

async fn asked(remembered: HighWaterMark) -> Result<BTreeSet<NodeId>, RolledBack> {
    let network = Network::new();
    let endpoint = Arc::new(network.endpoint(peer(1)));
    endpoint.set_peer(NodeId(2), Some(network.address()));
    let starting = starting(endpoint, 1, [2]);
    tokio::select! {
        asked = starting.ask_all(TEST_TIMEOUT) => asked,
        () = remembers(&network, remembered) => unreachable!("node 2 answers for ever"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_remembers_more_ends_the_start_and_one_that_does_not_lets_it_go_on() {
    for fine in [past(0, 0), past(5, 50), past(4, 49)] {
        assert_eq!(asked(fine).await.unwrap(), [NodeId(2)].into());
    }
    for beyond in [past(6, 50), past(5, 51)] {
        let refused = asked(beyond).await;
        let behind = RolledBack { node: NodeId(1), by: NodeId(2), remembered: beyond, own: past(5, 50) };
        assert_eq!(refused, Err(behind));
    }
}

#[tokio::test(start_paused = true)]
async fn members_that_are_away_are_waited_for_so_long_and_no_longer() {
    let network = Network::new();
    let endpoint = Arc::new(network.endpoint(peer(1)));
    let begun = Instant::now();
    let trio = starting(Arc::clone(&endpoint) as _, 1, [2, 3]);
    assert_eq!(trio.ask_all(TEST_TIMEOUT).await.unwrap(), BTreeSet::new());
    assert_eq!(begun.elapsed(), TEST_TIMEOUT);
    assert_eq!(starting(endpoint, 1, []).ask_all(TEST_TIMEOUT).await.unwrap(), BTreeSet::new());
    assert_eq!(begun.elapsed(), TEST_TIMEOUT, "a lone node asks nobody");
}

#[tokio::test(start_paused = true)]
async fn members_that_start_together_do_not_wait_for_each_other() {
    let network = Network::new();
    let one = Arc::new(network.endpoint(peer(1)));
    let two = Arc::new(network.endpoint(peer(2)));
    one.set_peer(NodeId(2), Some(network.address()));
    let begun = Instant::now();
    let one = starting(one, 1, [2]);
    let two = starting(two, 2, [1]);
    let (first, second) = tokio::join!(one.ask_all(TEST_TIMEOUT), two.ask_all(TEST_TIMEOUT));
    assert_eq!((first.unwrap(), second.unwrap()), ([NodeId(2)].into(), [NodeId(1)].into()));
    assert!(begun.elapsed() < Duration::from_millis(200), "{:?}", begun.elapsed());
}

/// A transport that always has an incoming event, as long as the runtime lets it continue.
#[derive(Debug)]
struct Noisy;

#[async_trait]
impl Transport for Noisy {
    fn send(&self, to: NodeId, _frame: Bytes) -> Result<(), SendError> {
        Err(SendError::NotConnected { peer: to })
    }

    async fn bulk(&self, to: NodeId, _transfer: Bulk) -> Result<(), BulkError> {
        Err(BulkError::NotConnected { peer: to })
    }

    async fn receive(&self) -> Option<Incoming> {
        tokio::task::consume_budget().await;
        Some(Incoming::Disconnected(NodeId(2)))
    }

    async fn receive_bulk(&self) -> Option<(Peer, Bulk)> {
        None
    }

    fn set_peer(&self, _node: NodeId, _address: Option<PeerAddress>) {}

    fn peers(&self) -> Vec<PeerStatus> {
        Vec::new()
    }

    async fn close(&self) {}
}

#[tokio::test]
async fn messages_without_end_do_not_hold_up_a_start() {
    let starting = starting(Arc::new(Noisy), 1, [2]);
    let asked = timeout(Duration::from_secs(60), starting.ask_all(Duration::from_millis(50))).await;
    assert_eq!(asked.expect("the start ends").unwrap(), BTreeSet::new());
}

#[test]
fn a_pre_vote_supersedes_nobody_and_a_vote_does() {
    let term = Term(6);
    let campaign = CampaignId(1);
    let reason = CampaignReason::Timeout;
    let asks = |ballot| Message::RequestVote(RequestVote { term, ballot, campaign, reason, last: Position::ZERO });
    let responses = |ballot, verdict| Message::RequestVoteReply(RequestVoteReply { term, ballot, campaign, verdict });
    let members = Membership::of_voters([1, 2, 3].map(|node| (NodeId(node), peer(node).incarnation)));
    let live = peer(2);
    let copy = Peer { boot: BootNonce(99), ..peer(2) };
    for (message, supersedes) in [
        (asks(ElectionPhase::PreVote), false),
        (responses(ElectionPhase::PreVote, VoteVerdict::Granted), false),
        (responses(ElectionPhase::PreVote, VoteVerdict::Refused), false),
        (asks(ElectionPhase::Vote), true),
        (responses(ElectionPhase::Vote, VoteVerdict::Granted), true),
    ] {
        let guard = starting(Arc::new(Noisy), 1, [2, 3]);
        guard.heard(live, &asks(ElectionPhase::Vote), &members);
        guard.heard(copy, &message, &members);
        assert_eq!(guard.starts.is_superseded(live), supersedes, "{message:?}");
    }
}

#[test]
fn a_copy_that_falls_behind_after_its_question_is_superseded_and_a_restart_is_not() {
    let ballot = ElectionPhase::Vote;
    let campaign = CampaignId(1);
    let reason = CampaignReason::Timeout;
    let asks =
        |term| Message::RequestVote(RequestVote { term: Term(term), ballot, campaign, reason, last: Position::ZERO });
    let members = Membership::of_voters([1, 2, 3].map(|node| (NodeId(node), peer(node).incarnation)));
    let first = peer(2);
    let second = Peer { boot: BootNonce(99), ..peer(2) };
    for (sender, term, superseded) in [
        (first, 7, [false, true]),
        (first, 6, [false, false]),
        (second, 7, [true, false]),
        (peer(3), 7, [false, false]),
    ] {
        let guard = starting(Arc::new(Noisy), 1, [2, 3]);
        guard.heard(first, &asks(6), &members);
        guard.serve(second, guard.ticket());
        guard.heard(sender, &asks(term), &members);
        assert_eq!([first, second].map(|process| guard.starts.is_superseded(process)), superseded, "{sender:?}");
    }
}

#[test]
fn a_guarded_outbox_has_the_size_limit_of_a_frame() {
    let guarded = RollbackGuardedOutbox::new(Arc::new(starting(Arc::new(Noisy), 1, [2])));
    assert_eq!(guarded.body_bytes_max(), TransportOutbox::new(Arc::new(Noisy)).body_bytes_max());
}

const TEST_TIMEOUT: Duration = Duration::from_secs(1);
