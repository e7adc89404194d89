//! Rounds, in virtual time.

use core::time::Duration;
use std::sync::Arc;

use blockraft_node_core::member::pacing::rounds::{LINGER_MAX, WAIT_MAX, WRITES_MAX, WRITES_MIN};
use futures::FutureExt;
use futures::future::join_all;
use tokio::task::yield_now;
use tokio::time::{Instant, advance};

use super::{PeerRoundTrip, WriteRounds};

async fn wait_of(rounds: &WriteRounds, writes: usize) -> Duration {
    let begun = Instant::now();
    rounds.join(writes).await.unwrap();
    begun.elapsed()
}

/// How long `writes` wait beside a round of `open` writes that never ends.
async fn wait_beside(peer_round_trip: PeerRoundTrip, open: usize, writes: usize) -> Duration {
    let rounds = WriteRounds::start(peer_round_trip);
    let _open = rounds.join(open).await.unwrap();
    wait_of(&rounds, writes).await
}

#[tokio::test(start_paused = true)]
async fn a_round_that_hangs_holds_up_the_next_for_a_bounded_time() {
    let rounds = WriteRounds::start(PeerRoundTrip::default());
    let _hanging = rounds.join(WRITES_MIN).await;
    assert_eq!(wait_of(&rounds, 1).await, WAIT_MAX);
    assert_eq!(wait_of(&rounds, 1).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn only_the_last_caller_of_a_round_wakes_the_consensus_loop() {
    for (callers, expected) in [(1, &[true][..]), (3, &[false, false, true][..])] {
        let rounds = WriteRounds::start(PeerRoundTrip::default());
        let joined = join_all((0..callers).map(|_| rounds.join(1))).await;
        assert_eq!(joined.iter().flatten().map(|round| round.start_caller()).collect::<Vec<_>>(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn other_commands_than_small_writes_never_wait() {
    assert_eq!(wait_beside(PeerRoundTrip::default(), WRITES_MIN, 0).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn few_writes_and_a_full_round_never_wait() {
    assert_eq!(wait_beside(PeerRoundTrip::default(), WRITES_MIN - 2, 1).await, Duration::ZERO);
    assert_eq!(wait_beside(PeerRoundTrip::default(), WRITES_MIN, WRITES_MAX).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn on_a_long_line_no_write_waits() {
    let peer_round_trip = PeerRoundTrip::default();
    assert!(!peer_round_trip.is_short_with(|| Some(WAIT_MAX)));
    assert_eq!(wait_beside(peer_round_trip, WRITES_MIN, 1).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn waiting_and_returning_callers_share_the_next_round() {
    let rounds = WriteRounds::start(PeerRoundTrip::default());
    let first = rounds.join(10).await;
    let mut waiting = Box::pin(rounds.join(1));
    assert!((&mut waiting).now_or_never().is_none());
    advance(LINGER_MAX).await;
    drop(first);
    yield_now().await;
    let ended = Instant::now();
    let returned = join_all((0..10).map(|_| rounds.join(1))).await;
    let round = waiting.await.unwrap();
    assert!(returned.into_iter().all(|other| Arc::ptr_eq(&other.unwrap(), &round)));
    assert_eq!(ended.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn callers_that_stay_away_are_awaited_once_and_only_after_a_slow_round() {
    for (took, waited) in [(Duration::ZERO, Duration::ZERO), (WAIT_MAX, LINGER_MAX)] {
        let rounds = WriteRounds::start(PeerRoundTrip::default());
        let first = rounds.join(10).await;
        advance(took).await;
        drop(first);
        assert_eq!(wait_of(&rounds, 1).await, waited);
        assert_eq!(wait_of(&rounds, 1).await, Duration::ZERO);
    }
}
