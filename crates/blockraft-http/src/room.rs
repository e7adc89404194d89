//! Room for connections. Where none is left, an idle connection gives way to a new one.
//!
//! The client with the most connections loses the one that has been idle for longest. So a flood from some addresses
//! leaves the connections from other addresses alone.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::mem;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::crowd::client_of;

/// The connections to one address of the server.
#[derive(Debug)]
pub(crate) struct Room {
    bounds: Bounds,
    shared: Arc<Shared>,
}

/// The most connections.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) all: usize,
    pub(crate) of_a_client: usize,
}

/// The place of a connection, until the value is dropped.
#[derive(Debug)]
pub(crate) struct Seat {
    guest: Arc<Guest>,
}

/// A connection, as its requests see it.
#[derive(Debug)]
pub(crate) struct Guest {
    client: IpAddr,
    standing: Mutex<Standing>,
    farewell: Arc<Farewell>,
    shared: Arc<Shared>,
}

/// A request under way. Its connection doesn't give way.
#[derive(Debug)]
pub(crate) struct Running {
    guest: Arc<Guest>,
}

#[derive(Debug, Default)]
struct Shared {
    taken: Mutex<Taken>,
    /// Hears of each connection that ends or becomes idle.
    eased: Notify,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// Since the turn. A connection without an entry for the turn was told to leave.
    Idle(u64),
    /// With this number of requests. The last bytes of an answer may be under way after the last request.
    Busy(usize),
    Gone,
}

/// The end of an idle connection.
#[derive(Debug, Default)]
struct Farewell {
    told: Notify,
    gone: Notify,
}

#[derive(Debug, Default)]
struct Taken {
    all: usize,
    /// A client without connections takes no memory.
    clients: HashMap<IpAddr, Connections>,
    /// Grows with each connection that becomes idle.
    turn: u64,
}

/// The connections of a client.
#[derive(Debug, Default)]
struct Connections {
    all: usize,
    /// By turn, so the first has been idle for longest.
    idle: BTreeMap<u64, Arc<Farewell>>,
}

/// What a new connection finds.
enum Way {
    Free,
    /// The place of an idle connection.
    Behind(Arc<Farewell>),
    /// No place that the client may take: the client has too many connections.
    Closed,
    /// Requests on all connections.
    Full,
}

impl Room {
    pub(crate) fn new(bounds: Bounds) -> Self {
        Self { bounds, shared: Arc::default() }
    }

    /// Waits for a place. `None` if the client has too many connections.
    pub(crate) async fn admit(&mut self, address: IpAddr) -> Option<Seat> {
        let client = client_of(address);
        loop {
            let way = self.shared.taken.lock().way_for(client, self.bounds);
            match way {
                Way::Free => break,
                Way::Behind(farewell) => {
                    farewell.told.notify_one();
                    farewell.gone.notified().await;
                    break;
                }
                Way::Closed => return None,
                Way::Full => self.shared.eased.notified().await,
            }
        }
        let farewell = Arc::<Farewell>::default();
        let mut taken = self.shared.taken.lock();
        taken.all += 1;
        taken.clients.entry(client).or_default().all += 1;
        let standing = Mutex::new(taken.rest(client, &farewell));
        drop(taken);
        Some(Seat { guest: Arc::new(Guest { client, standing, farewell, shared: Arc::clone(&self.shared) }) })
    }
}

impl Seat {
    pub(crate) fn guest(&self) -> Arc<Guest> {
        Arc::clone(&self.guest)
    }

    /// Returns when the connection has to give way to another one.
    pub(crate) async fn is_needed(&self) {
        self.guest.farewell.told.notified().await;
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let Guest { client, standing, farewell, shared } = &*self.guest;
        let standing = mem::replace(&mut *standing.lock(), Standing::Gone);
        let mut taken = shared.taken.lock();
        if let Standing::Idle(turn) = standing
            && !taken.wake(*client, turn)
        {
            // The place was given away before.
            farewell.gone.notify_one();
        } else {
            taken.leave(*client);
        }
        shared.eased.notify_one();
    }
}

impl Guest {
    /// The number of the current idle period; `None` from the start of a request until its response is sent.
    pub(crate) fn idle_turn(&self) -> Option<u64> {
        match *self.standing.lock() {
            Standing::Idle(turn) => Some(turn),
            Standing::Busy(_) | Standing::Gone => None,
        }
    }

    /// Begins a request. `None` if the connection has to give way: the request must have no effect.
    pub(crate) fn begin(self: &Arc<Self>) -> Option<Running> {
        let mut standing = self.standing.lock();
        *standing = match *standing {
            Standing::Idle(turn) if self.shared.taken.lock().wake(self.client, turn) => Standing::Busy(1),
            Standing::Busy(requests) => Standing::Busy(requests + 1),
            Standing::Idle(_) | Standing::Gone => return None,
        };
        Some(Running { guest: Arc::clone(self) })
    }

    /// Makes a connection without requests idle. All answers have been sent.
    pub(crate) fn rest(&self) {
        let mut standing = self.standing.lock();
        if *standing == Standing::Busy(0) {
            *standing = self.shared.taken.lock().rest(self.client, &self.farewell);
            self.shared.eased.notify_one();
        }
    }
}

impl Running {
    /// Ends the request, and makes the connection idle if no other request is under way.
    pub(crate) fn rest(self) {
        let guest = Arc::clone(&self.guest);
        drop(self);
        guest.rest();
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Standing::Busy(requests) = &mut *self.guest.standing.lock() {
            *requests = requests.saturating_sub(1);
        }
    }
}

impl Taken {
    /// Finds a place, and takes the place from an idle connection if need be.
    fn way_for(&mut self, client: IpAddr, bounds: Bounds) -> Way {
        let own = self.clients.get(&client).map_or(0, |connections| connections.all);
        if own < bounds.of_a_client && self.all < bounds.all {
            return Way::Free;
        }
        let mut has_idle = false;
        let loser = self.clients.iter().filter_map(|(other, connections)| {
            let (since, _) = connections.idle.first_key_value()?;
            has_idle = true;
            let may_lose = *other == client || (own < bounds.of_a_client && own < connections.all);
            may_lose.then_some((connections.all, Reverse(*since), *other))
        });
        let Some((_, Reverse(since), loser)) = loser.max() else {
            return if has_idle || self.all < bounds.all { Way::Closed } else { Way::Full };
        };
        let farewell = self.clients.get_mut(&loser).and_then(|connections| connections.idle.remove(&since));
        farewell.map_or(Way::Closed, |farewell| {
            self.leave(loser);
            Way::Behind(farewell)
        })
    }

    fn rest(&mut self, client: IpAddr, farewell: &Arc<Farewell>) -> Standing {
        self.turn += 1;
        self.clients.entry(client).or_default().idle.insert(self.turn, Arc::clone(farewell));
        Standing::Idle(self.turn)
    }

    /// Whether the connection was idle, and had not been told to leave.
    fn wake(&mut self, client: IpAddr, turn: u64) -> bool {
        self.clients.get_mut(&client).is_some_and(|connections| connections.idle.remove(&turn).is_some())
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

#[cfg(test)]
mod tests;
