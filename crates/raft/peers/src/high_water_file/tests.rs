use core::future::ready;
use std::io;

use blockraft_driver::high_water::HighWaterMarks;
use blockraft_transport::Peer;
use blockraft_types::message::{CampaignId, ElectionPhase, RequestVoteReply, VoteVerdict};
use blockraft_types::{BootNonce, Incarnation, Membership, Message, NodeId, Term};
use tempfile::tempdir;
use tokio::time::timeout;

use super::{LOOK_INTERVAL, keep_marks, marks_of, read};

/// The marks of a node after node 2 refused to vote for it in `term`.
fn witness(term: u64) -> HighWaterMarks {
    let peer = Peer { node: NodeId(2), incarnation: Incarnation::from_bytes([2; 16]), boot: BootNonce(1) };
    let term = Term(term);
    let campaign = CampaignId(1);
    let refusal = RequestVoteReply { term, ballot: ElectionPhase::Vote, campaign, verdict: VoteVerdict::Refused };
    let mut witness = HighWaterMarks::default();
    let members = Membership::of_voters([(peer.node, peer.incarnation)]);
    witness.heard(NodeId(1), peer, &Message::RequestVoteReply(refusal), &members);
    assert_ne!(witness, HighWaterMarks::default());
    witness
}

#[test]
fn the_latest_marks_are_read() {
    let dir = tempdir().unwrap();
    let path = dir.path().join("witness");
    assert_eq!(read(&path), HighWaterMarks::default(), "a first life has no file");
    for seen in [witness(4), witness(5)] {
        std::fs::write(&path, seen.encode()).unwrap();
        assert_eq!(read(&path), seen);
    }
}

#[tokio::test(start_paused = true)]
async fn equal_marks_are_written_again_only_after_a_failure() {
    let mut written = Vec::new();
    let write = |bytes| {
        written.push(marks_of(Ok(bytes)));
        ready(if written.len() == 1 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) })
    };
    timeout(LOOK_INTERVAL * 10, keep_marks(|| witness(4), write)).await.unwrap_err();
    assert_eq!(written, [witness(4), witness(4)]);
}

#[test]
fn a_file_that_is_torn_is_no_reason_not_to_start() {
    let dir = tempdir().unwrap();
    let path = dir.path().join("witness");
    let whole = witness(4).encode();
    std::fs::write(&path, &whole[..whole.len() - 1]).unwrap();
    assert_eq!(read(&path), HighWaterMarks::default());
}
