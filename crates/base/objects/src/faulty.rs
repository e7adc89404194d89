//! An object store wrapper for tests that counts requests, and can fail all requests after a chosen point.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::TryFutureExt;
use futures::stream::{self, BoxStream, StreamExt};
use parking_lot::Mutex;

use crate::error::{ErrorKind, ObjectError};
use crate::store::{ObjectInfo, ObjectStore};

/// Forwards requests to another store until the request chosen with `cut_at`, and fails that request and all later
/// ones. Clones share the counters and the failure point.
#[derive(Clone, Debug)]
pub struct FaultyObjectStore {
    inner: Arc<dyn ObjectStore>,
    state: Arc<Mutex<FaultState>>,
}

impl FaultyObjectStore {
    /// Wraps `inner`. No request fails until `cut_at` is called.
    pub fn new(inner: Arc<dyn ObjectStore>) -> Self {
        Self { inner, state: Arc::default() }
    }

    /// The number of calls to any method of [`ObjectStore`] so far, including failed calls.
    pub fn requests(&self) -> u64 {
        self.state.lock().requests
    }

    /// The total size in bytes of all puts that took effect.
    pub fn bytes_put(&self) -> u64 {
        self.state.lock().bytes_put
    }

    /// Makes request number `request` (counted from 0) and all later requests fail. If `lands` is true, the first
    /// failing request still takes effect in the wrapped store.
    pub fn cut_at(&self, request: u64, lands: bool) {
        self.state.lock().cut = Some((request, lands));
    }

    fn next_outcome(&self) -> RequestOutcome {
        let mut state = self.state.lock();
        let request = state.requests;
        state.requests += 1;
        match state.cut {
            Some((at, true)) if request == at => RequestOutcome::ResponseLost,
            Some((at, _)) if request >= at => RequestOutcome::RequestLost,
            _ => RequestOutcome::Responded,
        }
    }

    async fn pass<T>(
        &self,
        key: &str,
        request: impl Future<Output = Result<T, ObjectError>>,
    ) -> Result<T, ObjectError> {
        match self.next_outcome() {
            RequestOutcome::Responded => request.await,
            RequestOutcome::ResponseLost => {
                let _lost = request.await;
                Err(cut(key))
            }
            RequestOutcome::RequestLost => Err(cut(key)),
        }
    }
}

#[async_trait]
impl ObjectStore for FaultyObjectStore {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        let len = bytes.len() as u64;
        self.pass(key, self.inner.put(key, bytes).inspect_ok(|()| self.state.lock().bytes_put += len)).await
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        self.pass(key, self.inner.get(key, range)).await
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        match self.next_outcome() {
            RequestOutcome::Responded => self.inner.list(prefix),
            RequestOutcome::ResponseLost | RequestOutcome::RequestLost => stream::iter([Err(cut(prefix))]).boxed(),
        }
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        self.pass(key, self.inner.delete(key)).await
    }

    async fn remove_unfinished(&self, prefix: &str) -> Result<(), ObjectError> {
        self.pass(prefix, self.inner.remove_unfinished(prefix)).await
    }

    async fn remove_unfinished_of(&self, prefix: &str, is_own: for<'k> fn(&'k str) -> bool) -> Result<(), ObjectError> {
        self.pass(prefix, self.inner.remove_unfinished_of(prefix, is_own)).await
    }
}

#[derive(Debug, Default)]
struct FaultState {
    requests: u64,
    bytes_put: u64,
    cut: Option<(u64, bool)>,
}

enum RequestOutcome {
    Responded,
    ResponseLost,
    RequestLost,
}

fn cut(key: &str) -> ObjectError {
    ObjectError::new(ErrorKind::Unavailable, format!("the request for {key} was cut off"))
}
