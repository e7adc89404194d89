//! The order in which the bodies of a connection's requests are sent.
//!
//! A node reads requests in order, as its memory budget allows. Unread bodies use up the connection's flow control
//! window. If later bodies took the whole window, the body that the node is reading would never arrive. So bodies are
//! written one after the other. Short bodies may skip the queue as long as they fit in a reserved part of the window,
//! since on a slow link they would time out behind long ones.

use tokio::sync::{Mutex, MutexGuard, Semaphore, SemaphorePermit};

use crate::limits::{CLIENT_WINDOW_BYTES, STREAMS_MAX};

#[derive(Debug)]
pub(crate) struct RequestBodyQueue {
    writing: Mutex<()>,
    /// Limits the total size of the short bodies that skip the queue; one permit per byte.
    overtaking: Semaphore,
}

/// The permission to write a request's body to the connection. Keep it until the response arrives.
#[derive(Debug, Default)]
pub(crate) struct BodyWritePermit<'a> {
    writing: Option<MutexGuard<'a, ()>>,
    _overtaking: Option<SemaphorePermit<'a>>,
}

impl Default for RequestBodyQueue {
    fn default() -> Self {
        Self { writing: Mutex::default(), overtaking: Semaphore::new(OVERTAKING_BYTES_MAX as usize) }
    }
}

impl RequestBodyQueue {
    /// Waits until a request body that is `bytes` long may be written to the connection.
    pub(crate) async fn enter(&self, bytes: usize) -> BodyWritePermit<'_> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        if bytes <= UNCOUNTED_BYTES_MAX {
            return BodyWritePermit::default();
        }
        if bytes <= OVERTAKING_BYTES_MAX / 2
            && let Ok(permit) = self.overtaking.try_acquire_many(bytes)
        {
            return BodyWritePermit { writing: None, _overtaking: Some(permit) };
        }
        BodyWritePermit { writing: Some(self.writing.lock().await), _overtaking: None }
    }
}

impl BodyWritePermit<'_> {
    /// Marks the body as written, so that the next body in the queue can be sent.
    pub(crate) fn written(&mut self) {
        self.writing = None;
    }
}

/// Maximum total size of the bodies that skip the queue: a quarter of the connection's flow control window.
const OVERTAKING_BYTES_MAX: u32 = CLIENT_WINDOW_BYTES / 4;

/// The maximum size of a request body that skips the queue without counting against `OVERTAKING_BYTES_MAX`. Even if
/// every stream carries such a body, together they take only a quarter of the connection's flow control window.
const UNCOUNTED_BYTES_MAX: u32 = CLIENT_WINDOW_BYTES / 4 / STREAMS_MAX;

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::{BodyWritePermit, RequestBodyQueue};

    fn enter_now(queue: &RequestBodyQueue, bytes: usize) -> Option<BodyWritePermit<'_>> {
        match pin!(queue.enter(bytes)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(permit) => Some(permit),
            Poll::Pending => None,
        }
    }

    #[test]
    fn short_bodies_overtake_a_long_one_within_their_part_of_the_credit() {
        let queue = RequestBodyQueue::default();
        let mut long = enter_now(&queue, 4 << 20).unwrap();
        assert!(enter_now(&queue, 1 << 20).is_none());
        let _short = [(); 4].map(|()| enter_now(&queue, 256 << 10).unwrap());
        assert!(enter_now(&queue, 32 << 10).is_none());
        assert!(enter_now(&queue, 16 << 10).is_some());
        long.written();
        assert!(enter_now(&queue, 4 << 20).is_some());
    }
}
