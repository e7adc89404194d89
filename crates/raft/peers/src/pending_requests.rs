//! Pending requests whose responses arrive through another task.

use core::hash::Hash;

use foldhash::HashMap;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

/// The callers that are waiting for a response, indexed by request key.
#[derive(Debug)]
pub struct PendingRequests<K, V> {
    requesters: Mutex<HashMap<K, WaitingCallers<V>>>,
}

/// The callers that wait on one request key, in order of arrival. Most keys have a single caller, which needs no
/// allocation.
#[derive(Debug)]
struct WaitingCallers<V> {
    earlier: Vec<oneshot::Sender<V>>,
    latest: Option<oneshot::Sender<V>>,
}

impl<K: Eq + Hash + Clone, V: Clone> PendingRequests<K, V> {
    /// Registers a caller that waits for the response to `key`. Call this before sending the request.
    pub fn wait(&self, key: K) -> PendingRequest<'_, K, V> {
        let (sender, response) = oneshot::channel();
        let mut by_key = self.lock();
        let requesters = by_key.entry(key.clone()).or_insert(WaitingCallers { earlier: Vec::new(), latest: None });
        requesters.earlier.extend(requesters.latest.replace(sender));
        PendingRequest { pending_requests: self, key, response }
    }

    /// Responds to the callers for `key`, if any still wait.
    pub fn settle(&self, key: &K, value: V) {
        let Some(requesters) = self.lock().remove(key) else { return };
        for requester in requesters.earlier.into_iter().chain(requesters.latest) {
            // Ignore a send error: the caller may have stopped waiting.
            drop(requester.send(value.clone()));
        }
    }

    /// Sends `value` to all callers whose key satisfies the predicate `concerns`, in key order.
    pub(crate) fn settle_where(&self, concerns: impl Fn(&K) -> bool, value: &V)
    where
        K: Ord,
    {
        let mut keys: Vec<K> = self.lock().keys().filter(|key| concerns(key)).cloned().collect();
        keys.sort_unstable();
        for key in keys {
            self.settle(&key, value.clone());
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<K, WaitingCallers<V>>> {
        self.requesters.lock()
    }
}

impl<K, V> Default for PendingRequests<K, V> {
    fn default() -> Self {
        Self { requesters: Mutex::default() }
    }
}

/// A caller's entry in `PendingRequests`. Dropping it, also by cancellation, withdraws the request.
#[derive(Debug)]
pub struct PendingRequest<'a, K: Eq + Hash + Clone, V: Clone> {
    pending_requests: &'a PendingRequests<K, V>,
    key: K,
    response: oneshot::Receiver<V>,
}

impl<K: Eq + Hash + Clone, V: Clone> PendingRequest<'_, K, V> {
    /// Waits for the response. Returns `None` if its sender was dropped.
    pub async fn response(&mut self) -> Option<V> {
        (&mut self.response).await.ok()
    }
}

impl<K: Eq + Hash + Clone, V: Clone> Drop for PendingRequest<'_, K, V> {
    fn drop(&mut self) {
        self.response.close();
        let mut requesters = self.pending_requests.lock();
        if let Some(waiting) = requesters.get_mut(&self.key) {
            waiting.earlier.retain(|requester| !requester.is_closed());
            waiting.latest.take_if(|requester| requester.is_closed());
            if waiting.earlier.is_empty() && waiting.latest.is_none() {
                requesters.remove(&self.key);
            }
        }
    }
}
