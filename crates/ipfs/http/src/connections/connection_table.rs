//! Limits the number of connections. At the limit, an idle connection is closed to admit a new one.
//!
//! The client with the most connections loses the one that has been idle for longest. So a flood from some addresses
//! doesn't affect the connections from other addresses. A new connection never waits for a request to end: if it can't
//! get a permit, it becomes an overflow connection, which serves one health check or refuses one request.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::mem;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::connections::fair_slots::{SlotUsage, client_of};

/// The connections to one address of the server.
#[derive(Debug)]
pub(crate) struct ConnectionTable {
    capacity: usize,
    kind: ConnectionKind,
    shared: Arc<SharedConnections>,
}

/// Which connections a [`ConnectionTable`] holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionKind {
    Regular,
    /// Overflow connections count as idle even during their request, so a new one can always be admitted.
    Overflow,
}

/// How many connections one client address may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PerAddressConnectionLimit {
    /// The address may use only one client's fair share of the connections.
    Share,
    /// The address may use all free connections.
    All,
}

/// A connection's slot in the table, released on drop.
#[derive(Debug)]
pub(crate) struct ConnectionPermit {
    handle: Arc<ConnectionHandle>,
}

/// The handle through which a connection's requests mark it as busy or idle.
#[derive(Debug)]
pub(crate) struct ConnectionHandle {
    client: IpAddr,
    kind: ConnectionKind,
    state: Mutex<ConnectionState>,
    idle_close: Arc<IdleEvictionSignals>,
    shared: Arc<SharedConnections>,
}

/// A request in progress. Its connection can't be evicted.
#[derive(Debug)]
pub(crate) struct RunningRequest {
    handle: Arc<ConnectionHandle>,
}

#[derive(Debug, Default)]
struct SharedConnections {
    taken: Mutex<OpenConnections>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionState {
    /// Idle, with the sequence number of the idle period. If the table has no entry for that number, the connection was
    /// told to close.
    Idle(u64),
    /// Busy, with the number of running requests. The last bytes of a response may still be in transit after the last
    /// request has ended.
    Busy(usize),
    Gone,
}

/// The signals for evicting an idle connection: `told` asks it to close, and `gone` confirms that it has.
#[derive(Debug, Default)]
struct IdleEvictionSignals {
    told: Notify,
    gone: Notify,
}

#[derive(Debug, Default)]
struct OpenConnections {
    all: usize,
    /// The connections by client address. A client without connections has no entry.
    clients: HashMap<IpAddr, ClientConnections>,
    /// The counter that numbers idle periods. It is incremented whenever a connection becomes idle.
    idle_sequence: u64,
}

/// The connections of a client.
#[derive(Debug, Default)]
struct ClientConnections {
    all: usize,
    /// The idle connections by sequence number, so the first has been idle for longest. Each has the time when it
    /// became idle.
    idle: BTreeMap<u64, (Instant, Arc<IdleEvictionSignals>)>,
}

/// Whether a new connection can get a slot.
enum ConnectionAdmissionOutcome {
    Free,
    /// The new connection gets the slot of an idle connection, after that one has closed.
    Behind(Arc<IdleEvictionSignals>),
    /// There is no slot that the client may take.
    Closed,
}

impl ConnectionTable {
    pub(crate) fn new(capacity: usize, kind: ConnectionKind) -> Self {
        Self { capacity, kind, shared: Arc::default() }
    }

    /// Takes a slot, if necessary after an idle connection has closed. `None` if the client can't have one.
    pub(crate) async fn admit(
        &mut self,
        address: IpAddr,
        allowance: PerAddressConnectionLimit,
    ) -> Option<ConnectionPermit> {
        let client = client_of(address);
        let kind = self.kind;
        let outcome = self.shared.taken.lock().try_admit(client, allowance, self.capacity, kind);
        match outcome {
            ConnectionAdmissionOutcome::Free => {}
            ConnectionAdmissionOutcome::Behind(idle_close) => {
                idle_close.told.notify_one();
                idle_close.gone.notified().await;
            }
            ConnectionAdmissionOutcome::Closed => return None,
        }
        let idle_close = Arc::<IdleEvictionSignals>::default();
        let mut taken = self.shared.taken.lock();
        taken.all += 1;
        taken.clients.entry(client).or_default().all += 1;
        let state = Mutex::new(taken.rest(client, &idle_close));
        drop(taken);
        Some(ConnectionPermit {
            handle: Arc::new(ConnectionHandle { client, kind, state, idle_close, shared: Arc::clone(&self.shared) }),
        })
    }
}

impl ConnectionPermit {
    pub(crate) fn handle(&self) -> Arc<ConnectionHandle> {
        Arc::clone(&self.handle)
    }

    /// Returns when the connection must close to admit another one.
    pub(crate) async fn is_needed(&self) {
        self.handle.idle_close.told.notified().await;
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let ConnectionHandle { client, state, idle_close, shared, .. } = &*self.handle;
        let state = mem::replace(&mut *state.lock(), ConnectionState::Gone);
        let mut taken = shared.taken.lock();
        if let ConnectionState::Idle(idle_sequence) = state
            && !taken.wake(*client, idle_sequence)
        {
            // This connection was evicted, and its slot is already promised to a new connection: let that one proceed.
            idle_close.gone.notify_one();
        } else {
            taken.leave(*client);
        }
    }
}

impl ConnectionHandle {
    pub(crate) fn is_overflow(&self) -> bool {
        self.kind == ConnectionKind::Overflow
    }

    /// The number of the current idle period; `None` from the start of a request until its response is sent.
    pub(crate) fn idle_period(&self) -> Option<u64> {
        match *self.state.lock() {
            ConnectionState::Idle(idle_sequence) => Some(idle_sequence),
            ConnectionState::Busy(_) | ConnectionState::Gone => None,
        }
    }

    /// Begins a request. `None` if the connection is being evicted: then the request must have no effect.
    pub(crate) fn begin(self: &Arc<Self>) -> Option<RunningRequest> {
        let mut state = self.state.lock();
        *state = match *state {
            ConnectionState::Idle(idle_sequence) if self.is_overflow() => ConnectionState::Idle(idle_sequence),
            ConnectionState::Idle(idle_sequence) if self.shared.taken.lock().wake(self.client, idle_sequence) => {
                ConnectionState::Busy(1)
            }
            ConnectionState::Busy(requests) => ConnectionState::Busy(requests + 1),
            ConnectionState::Idle(_) | ConnectionState::Gone => return None,
        };
        Some(RunningRequest { handle: Arc::clone(self) })
    }

    /// Marks the connection as idle if it has no requests. Call it when all responses have been sent.
    pub(crate) fn rest(&self) {
        let mut state = self.state.lock();
        if *state == ConnectionState::Busy(0) {
            *state = self.shared.taken.lock().rest(self.client, &self.idle_close);
        }
    }
}

impl RunningRequest {
    /// Ends the request, and makes the connection idle if no other request is under way.
    pub(crate) fn rest(self) {
        let handle = Arc::clone(&self.handle);
        drop(self);
        handle.rest();
    }
}

impl Drop for RunningRequest {
    fn drop(&mut self) {
        if let ConnectionState::Busy(requests) = &mut *self.handle.state.lock() {
            *requests = requests.saturating_sub(1);
        }
    }
}

impl OpenConnections {
    /// Finds a slot, and evicts an idle connection if necessary.
    fn try_admit(
        &mut self,
        client: IpAddr,
        allowance: PerAddressConnectionLimit,
        capacity: usize,
        kind: ConnectionKind,
    ) -> ConnectionAdmissionOutcome {
        let own = self.clients.get(&client).map_or(0, |connections| connections.all);
        let is_free = match allowance {
            PerAddressConnectionLimit::Share => SlotUsage { own, all: self.all, capacity }.allows_another(),
            PerAddressConnectionLimit::All => self.all < capacity,
        };
        if is_free {
            return ConnectionAdmissionOutcome::Free;
        }
        let loser = self.clients.iter().filter_map(|(other, connections)| {
            let (idle_sequence, (since, _)) = connections.idle.first_key_value()?;
            let may_replace_own = || kind == ConnectionKind::Overflow || since.elapsed() >= OWN_IDLE_MIN;
            let may_lose = own < connections.all || (*other == client && may_replace_own());
            may_lose.then_some((connections.all, Reverse(*idle_sequence), *other))
        });
        let Some((_, Reverse(idle_sequence), loser)) = loser.max() else { return ConnectionAdmissionOutcome::Closed };
        let idle = self.clients.get_mut(&loser).and_then(|connections| connections.idle.remove(&idle_sequence));
        idle.map_or(ConnectionAdmissionOutcome::Closed, |(_, idle_close)| {
            self.leave(loser);
            ConnectionAdmissionOutcome::Behind(idle_close)
        })
    }

    fn rest(&mut self, client: IpAddr, idle_close: &Arc<IdleEvictionSignals>) -> ConnectionState {
        self.idle_sequence += 1;
        self.clients
            .entry(client)
            .or_default()
            .idle
            .insert(self.idle_sequence, (Instant::now(), Arc::clone(idle_close)));
        ConnectionState::Idle(self.idle_sequence)
    }

    /// Marks the connection as no longer idle. Returns whether it was idle, and had not been told to close.
    fn wake(&mut self, client: IpAddr, idle_sequence: u64) -> bool {
        self.clients.get_mut(&client).is_some_and(|connections| connections.idle.remove(&idle_sequence).is_some())
    }

    fn leave(&mut self, client: IpAddr) {
        self.all -= 1;
        if let Some(connections) = self.clients.get_mut(&client) {
            connections.all -= 1;
            if connections.all == 0 {
                self.clients.remove(&client);
            }
        }
    }
}

/// A client can evict its own connection only after this idle time. Otherwise a burst would close connections before
/// their first request.
const OWN_IDLE_MIN: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests;
