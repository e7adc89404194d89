use std::io;
use std::task::{Context, Poll, Waker};

use axum::body::{Body, to_bytes};
use axum::response::Response;
use blockraft_files::internal::MemoryBudget;
use futures::{poll, stream};
use tokio::time::timeout;

use super::{RequestMutability, ResponseBuffers, has_length};
use crate::connections::stall::StallTracker;
use crate::connections::timeouts::STALL_GRACE;

fn response_with(pieces: usize) -> Response {
    Response::new(Body::from_stream(stream::iter((0..pieces).map(|_| io::Result::Ok(vec![b'x'; PIECE])))))
}

async fn text(response: Response) -> String {
    String::from_utf8(to_bytes(response.into_body(), usize::MAX).await.unwrap().into()).unwrap()
}

#[tokio::test]
async fn beyond_the_limit_a_read_is_refused_and_a_write_gets_its_response() {
    let buffers = ResponseBuffers { response_bytes_max: 2 * PIECE, ..ResponseBuffers::new(MemoryBudget::default()) };
    let stall = StallTracker::default();
    let whole = buffers.measure(response_with(2), RequestMutability::Reads, &stall).await;
    assert!(whole.status() == 200 && has_length(&whole));
    let refused = buffers.measure(response_with(3), RequestMutability::Reads, &stall).await;
    assert_eq!(refused.status(), 505);
    assert!(text(refused).await.contains("proxy_http_version 1.1"));
    assert_eq!(text(buffers.measure(response_with(5), RequestMutability::Writes, &stall).await).await.len(), 5 * PIECE);
}

#[tokio::test]
async fn without_spare_memory_long_responses_take_turns() {
    let budget = MemoryBudget::new(2 * PIECE);
    let buffers = ResponseBuffers::new(budget.clone());
    let stall = StallTracker::default();
    let unsent = buffers.measure(response_with(1), RequestMutability::Reads, &stall).await;
    assert_eq!(budget.used(), PIECE);
    let mut waiting = Box::pin(buffers.measure(response_with(1), RequestMutability::Reads, &stall));
    assert!(poll!(&mut waiting).is_pending());
    assert!(has_length(&buffers.measure(response_with(1), RequestMutability::Writes, &stall).await));
    assert_eq!(buffers.measure(Response::new("short".into()), RequestMutability::Reads, &stall).await.status(), 200);
    drop(unsent);
    assert_eq!(text(waiting.await).await.len(), PIECE);
    assert_eq!(budget.used(), 0);
}

#[tokio::test(start_paused = true)]
async fn only_a_stalled_response_loses_its_overdraft() {
    let buffers = ResponseBuffers::new(MemoryBudget::new(2 * PIECE));
    let [first, second] = [StallTracker::default(), StallTracker::default()];
    let write = || first.watch(&Context::from_waker(Waker::noop()), Poll::<()>::Pending, |()| 0);
    let _unsent = buffers.measure(response_with(1), RequestMutability::Reads, &first).await;
    let mut waiting = Box::pin(buffers.measure(response_with(1), RequestMutability::Reads, &second));
    assert!(timeout(2 * STALL_GRACE, &mut waiting).await.is_err());
    assert!(write().is_pending());
    assert!(timeout(2 * STALL_GRACE, &mut waiting).await.is_ok());
    assert!(matches!(write(), Poll::Ready(Err(_))));
}

const PIECE: usize = 100_000;
