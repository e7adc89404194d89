//! Resolves and caches members' host names, because clients are given IP addresses.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::net::lookup_host;
use tokio::time::{Instant, timeout};

/// A cache of DNS lookups. A result is reused for a few seconds, and for longer if the next lookup fails.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostLookupCache(Arc<Mutex<BTreeMap<String, CachedLookup>>>);

#[derive(Clone, Copy, Debug)]
struct CachedLookup {
    at: Instant,
    found: Option<SocketAddr>,
}

impl HostLookupCache {
    /// Resolves a `host:port` address, waiting at most `LOOKUP_TIME_MAX`.
    pub(crate) async fn look_up(&self, address: &str) -> Option<SocketAddr> {
        self.look_up_with(address, |name| async { Ok(lookup_host(name).await?.next()) }).await
    }

    async fn look_up_with<F>(&self, address: &str, resolve: impl FnOnce(String) -> F) -> Option<SocketAddr>
    where
        F: Future<Output = io::Result<Option<SocketAddr>>> + Send + 'static,
    {
        if let Ok(ip) = address.parse() {
            return Some(ip);
        }
        let known = self.0.lock().get(address).copied();
        if let Some(CachedLookup { found, .. }) = known.filter(|known| known.at.elapsed() < FRESH_FOR) {
            return found;
        }
        // Mark the old result as fresh before resolving, so that concurrent callers use it. A hanging resolver then
        // blocks one thread per host name, not one per call.
        let last = known.and_then(|known| known.found);
        self.remember(address, last);
        let (names, address, resolving) = (self.clone(), address.to_owned(), resolve(address.to_owned()));
        // Spawn the lookup, so that a slow one continues after the timeout and fills the cache for later callers.
        let lookup = tokio::spawn(async move { resolving.await.inspect(|found| names.remember(&address, *found)) });
        match timeout(LOOKUP_TIME_MAX, lookup).await {
            Ok(Ok(Ok(found))) => found,
            // If the lookup fails or times out, fall back to the last known address.
            Ok(Ok(Err(_)) | Err(_)) | Err(_) => last,
        }
    }

    fn remember(&self, address: &str, found: Option<SocketAddr>) {
        let mut names = self.0.lock();
        names.retain(|_, lookup| lookup.at.elapsed() < KEPT_FOR);
        names.insert(address.to_owned(), CachedLookup { at: Instant::now(), found });
    }
}

/// How long a result is used without another lookup.
const FRESH_FOR: Duration = Duration::from_secs(5);

/// How long an unused host name stays in the cache.
const KEPT_FOR: Duration = Duration::from_secs(60);

/// The maximum wait for a DNS lookup. It is short because a client is waiting for the response.
const LOOKUP_TIME_MAX: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests;
