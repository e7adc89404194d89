use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use tokio::time::{Instant, interval};

use crate::connections::timeouts::UPLOAD_TIMEOUT;
use crate::rpc::upload_rate::{is_too_slow, paced};

/// A client that sends `bytes` after each `pause`.
fn client(bytes: usize, pause: Duration) -> impl Stream<Item = io::Result<Bytes>> + Send + Unpin {
    let pieces = stream::unfold(interval(pause), move |mut interval| async move {
        interval.tick().await;
        Some((Ok(vec![7; bytes].into()), interval))
    });
    Box::pin(pieces)
}

#[tokio::test(start_paused = true)]
async fn a_trickle_ends_when_the_time_budget_is_used_up() {
    let began = Instant::now();
    let pieces: Vec<io::Result<Bytes>> = paced(client(1, Duration::from_secs(60)), UPLOAD_TIMEOUT).collect().await;
    assert!(pieces.last().unwrap().as_ref().is_err_and(|error| is_too_slow(error)));
    assert!(began.elapsed() < UPLOAD_TIMEOUT + Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn a_client_with_long_pauses_and_enough_bytes_is_not_given_up() {
    let pause = UPLOAD_TIMEOUT - Duration::from_secs(60);
    let mut pieces = Box::pin(paced(client(1 << 20, pause), UPLOAD_TIMEOUT).take(100));
    while let Some(piece) = pieces.next().await {
        assert_eq!(piece.unwrap().len(), 1 << 20);
    }
}
