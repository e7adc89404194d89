use blockraft_blocks::{HashCode, Multihash};
use bytes::Bytes;
use futures::future::join_all;

use super::{
    ClaimedBlock, HashVerifier, ISOLATED_BYTES_MAX, ISOLATED_PAUSE, Instant, OFFLOAD_BYTES_MIN,
    OFFLOAD_IN_HARDWARE_BYTES_MIN, VerifyQueue, is_quick,
};

fn said(seed: u8, length: usize) -> ClaimedBlock {
    let bytes = Bytes::from(vec![seed; length]);
    (Multihash::of(HashCode::Sha2_256, &bytes), bytes)
}

#[tokio::test]
async fn everybody_gets_their_own_blocks_however_many_ask_at_once() {
    let verifier = HashVerifier::new();
    let ask = async |seed: u8| {
        let first = said(seed, OFFLOAD_IN_HARDWARE_BYTES_MIN);
        let mut second = said(seed, 100);
        second.1 = Bytes::from_static(b"other");
        let verified = verifier.verify(vec![first.clone(), second]).await.unwrap();
        assert_eq!(verified[0].as_ref().unwrap().multihash(), &first.0);
        assert!(verified[1].is_err() && verified.len() == 2);
    };
    join_all((0..100).map(ask)).await;
    let queue = verifier.shared.queue();
    assert!(queue.waiting.is_empty());
}

#[tokio::test]
async fn a_caller_that_timed_out_keeps_nobody_waiting() {
    let verifier = HashVerifier::new();
    let asked: Vec<_> =
        (0..10).map(|seed| Box::pin(verifier.verify(vec![said(seed, OFFLOAD_IN_HARDWARE_BYTES_MIN)]))).collect();
    let mut asked = asked;
    for question in &mut asked {
        let _begun = futures::poll!(question);
    }
    drop(asked);
    let (name, bytes) = said(77, OFFLOAD_IN_HARDWARE_BYTES_MIN);
    let verified = verifier.verify(vec![(name, bytes)]).await.unwrap();
    assert_eq!(verified[0].as_ref().unwrap().multihash(), &name);
}

#[test]
fn only_a_hash_in_hardware_makes_a_whole_chunk_quick() {
    assert!(is_quick(&[said(1, OFFLOAD_BYTES_MIN - 1)]));
    assert_eq!(is_quick(&[said(1, 256 << 10)]), HashCode::Sha2_256.is_in_hardware());
    assert!(!is_quick(&[said(1, 256 << 10), said(2, 256 << 10)]));
    let bytes = Bytes::from(vec![0; OFFLOAD_BYTES_MIN]);
    assert!(!is_quick(&[(Multihash::of(HashCode::Sha3_256, &bytes), bytes)]));
}

#[test]
fn only_a_short_request_after_a_pause_is_isolated() {
    let mut queue = VerifyQueue::default();
    let begun = Instant::now();
    let short = [said(1, ISOLATED_BYTES_MAX)];
    let long = [said(1, ISOLATED_BYTES_MAX + 1)];
    assert!(queue.is_isolated(&short, begun));
    assert!(!queue.is_isolated(&short, begun + ISOLATED_PAUSE / 2));
    assert!(!queue.is_isolated(&short, begun + ISOLATED_PAUSE));
    assert!(queue.is_isolated(&short, begun + ISOLATED_PAUSE * 2));
    assert!(!queue.is_isolated(&long, begun + ISOLATED_PAUSE * 3));
    queue.threads = 1;
    assert!(!queue.is_isolated(&short, begun + ISOLATED_PAUSE * 4));
}
