//! The memory budget for the blocks in responses. Memory is reserved from before the read until the client has received
//! the blocks.
//!
//! A request of a few bytes can ask for megabytes, which stay in the node's memory if the client doesn't read them. So
//! all responses draw on the node's memory budget, and those to a single client take at most a quarter of it: a slow
//! client delays only itself.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use blockraft_node::internal::{MemoryBudget, MemoryReservation, ReclaimableValue};
use blockraft_transport_quic::ClientName;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// A node's memory budget for responses.
#[derive(Debug)]
pub(crate) struct ResponseBudget {
    budget: MemoryBudget,
    clients: Mutex<BTreeMap<ClientName, Weak<Semaphore>>>,
}

/// The memory reserved for one response; none at first.
#[derive(Debug)]
pub(crate) struct ResponseMemoryReservation {
    budget: MemoryBudget,
    client: Arc<Semaphore>,
    held: Option<(OwnedSemaphorePermit, ReclaimableValue<MemoryReservation>)>,
}

/// The wait for memory timed out, because other responses used up the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ResponseBudgetTimeout;

impl ResponseBudget {
    pub(crate) fn new(budget: MemoryBudget) -> Self {
        Self { budget, clients: Mutex::default() }
    }

    /// Creates an empty memory reservation for a response to `client`.
    pub(crate) fn share(&self, client: &ClientName) -> ResponseMemoryReservation {
        let mut clients = self.clients.lock();
        let known = clients.get(client).and_then(Weak::upgrade);
        let budget = known.unwrap_or_else(|| {
            clients.retain(|_, budget| budget.strong_count() > 0);
            let budget = Arc::new(Semaphore::new(CLIENT_BYTES_MAX));
            clients.insert(client.clone(), Arc::downgrade(&budget));
            budget
        });
        ResponseMemoryReservation { budget: self.budget.clone(), client: budget, held: None }
    }
}

impl ResponseMemoryReservation {
    /// Reserves `bytes` in one step, and waits until they are available. Call this only on an empty reservation:
    /// responses that hold memory while waiting for more could deadlock.
    pub(crate) async fn take(&mut self, bytes: usize) -> Result<(), ResponseBudgetTimeout> {
        assert!(self.held.is_none(), "a response reserves all its memory in one call");
        let taken = timeout(WAIT_TIMEOUT, async {
            // With a small node budget, charge several permits per byte, so that one client still gets at most a
            // quarter of the budget.
            let weight = CLIENT_BYTES_MAX.div_ceil((self.budget.total() / 4).max(1));
            let permits = charge(bytes.saturating_mul(weight));
            let own = Arc::clone(&self.client).acquire_many_owned(permits).await.map_err(|_| ResponseBudgetTimeout)?;
            self.held = Some((own, self.budget.reserve(bytes).await.park()));
            Ok(())
        });
        taken.await.unwrap_or(Err(ResponseBudgetTimeout))
    }
}

/// The number of semaphore permits to acquire for `bytes`. A response that exceeds the per-client limit takes all
/// permits.
fn charge(bytes: usize) -> u32 {
    u32::try_from(bytes.min(CLIENT_BYTES_MAX)).unwrap_or(u32::MAX)
}

/// The maximum total size of the blocks in all pending responses to one client.
const CLIENT_BYTES_MAX: usize = 32 << 20;

/// How long a response waits for memory. A refused client may retry.
const WAIT_TIMEOUT: Duration = Duration::from_secs(10);
