//! Helpers for the checks that wait with a timeout, without depending on an async runtime.

use core::future::poll_fn;
use core::pin::{Pin, pin};
use core::task::Poll;
use core::time::Duration;

use blockraft_types::{BootNonce, Incarnation, NodeId};
use bytes::Bytes;

use crate::peer::Peer;
use crate::send::SendError;
use crate::suite::fixture::{Fixture, StartedTransport};
use crate::transport::Incoming;

/// Creates a peer identity for the checks, with an incarnation derived from `id`.
pub(crate) fn peer(id: u64, boot: u64) -> Peer {
    Peer { node: NodeId(id), incarnation: Incarnation::from_bytes([id as u8; 16]), boot: BootNonce(boot) }
}

/// Starts peers 1 and 2, and lets 2 dial 1. Consumes the `Connected` event on both sides.
pub(crate) async fn connected_pair(fixture: &impl Fixture) -> (StartedTransport, StartedTransport) {
    let one = fixture.start(peer(1, 1)).await;
    let two = fixture.start(peer(2, 1)).await;
    two.transport.set_peer(NodeId(1), Some(one.address.clone()));
    expect(fixture, &one, Incoming::Connected(peer(2, 1))).await;
    expect(fixture, &two, Incoming::Connected(peer(1, 1))).await;
    (one, two)
}

/// Receives the next event or frame, and asserts that it equals `expected`.
pub(crate) async fn expect(fixture: &impl Fixture, at: &StartedTransport, expected: Incoming) {
    assert_eq!(next(fixture, at).await, expected);
}

/// Receives the next event or frame, and panics on timeout.
pub(crate) async fn next(fixture: &impl Fixture, at: &StartedTransport) -> Incoming {
    within(fixture, "something arrives", at.transport.receive()).await.expect("nobody closed this transport")
}

/// Sends a frame, and retries while the send queue is full.
pub(crate) async fn send(fixture: &impl Fixture, from: &StartedTransport, to: NodeId, frame: Bytes) {
    within(fixture, "the queue has capacity", async {
        while let Err(error) = from.transport.send(to, frame.clone()) {
            assert_eq!(error, SendError::QueueFull { peer: to });
            fixture.sleep(Duration::from_millis(1)).await;
        }
    })
    .await;
}

/// Awaits `future`. If it times out, panics with a message that includes `expected`.
pub(crate) async fn within<T>(fixture: &impl Fixture, expected: &str, future: impl Future<Output = T>) -> T {
    let value = race(future, fixture.sleep(TEST_TIMEOUT)).await;
    value.unwrap_or_else(|| panic!("expected within {TEST_TIMEOUT:?}: {expected}"))
}

/// The future's value, or `None` if `limit` completes first.
pub(crate) async fn race<T>(future: impl Future<Output = T>, limit: impl Future<Output = ()>) -> Option<T> {
    let mut future = pin!(future);
    let mut limit = pin!(limit);
    poll_fn(|context| {
        if let Poll::Ready(value) = future.as_mut().poll(context) {
            return Poll::Ready(Some(value));
        }
        limit.as_mut().poll(context).map(|()| None)
    })
    .await
}

/// Runs tasks concurrently until all have finished.
pub(crate) async fn all<'a>(tasks: impl IntoIterator<Item = Pin<Box<dyn Future<Output = ()> + Send + 'a>>>) {
    let mut running: Vec<_> = tasks.into_iter().collect();
    poll_fn(|context| {
        running.retain_mut(|task| task.as_mut().poll(context).is_pending());
        if running.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// The timeout of each wait in the suite. It only turns a hang into a failure; a correct transport needs milliseconds.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);
