//! Puts whose blocks are still being replicated to a quorum after the request timeout.
//!
//! The data plane keeps a put open beyond that timeout only if the unfinished transfers would complete a quorum. So a
//! late put is waiting for a transfer, and not for a peer that is down or for this node's disk.

use core::convert::Infallible;
use core::future::pending;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_node_core::payloads::ticket::PutId;
use parking_lot::Mutex;
use tokio::time::sleep;

/// The block of each late put. The limit on puts in flight also limits this list.
#[derive(Debug, Default)]
pub(crate) struct LatePuts {
    names: Mutex<BTreeMap<PutId, Multihash>>,
}

impl LatePuts {
    /// Waits for `usual_time`, and then registers the put as late until the future is dropped.
    pub(crate) async fn list_after(&self, usual_time: Duration, op: PutId, name: Multihash) -> Infallible {
        sleep(usual_time).await;
        self.names.lock().insert(op, name);
        let _listed = LatePutGuard { puts: self, op };
        pending().await
    }

    /// Whether a put of one of the blocks is late.
    pub(crate) fn has_any(&self, names: &[Multihash]) -> bool {
        let asked: BTreeSet<&Multihash> = names.iter().collect();
        self.names.lock().values().any(|name| asked.contains(name))
    }
}

/// Unregisters a late put when dropped.
struct LatePutGuard<'a> {
    puts: &'a LatePuts,
    op: PutId,
}

impl Drop for LatePutGuard<'_> {
    fn drop(&mut self) {
        self.puts.names.lock().remove(&self.op);
    }
}

#[cfg(test)]
mod tests;
