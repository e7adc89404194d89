//! Shares a limited number of slots among clients, so that no client can take them all.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use blockraft_node::Owner;
use parking_lot::Mutex;

use crate::caller::Caller;
use crate::token::TokenName;

/// The slots in use, by client. A client without slots takes no memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Crowd {
    slots: Arc<Mutex<Counts>>,
}

#[derive(Debug, Default)]
struct Counts {
    all: usize,
    clients: HashMap<Client, usize>,
}

/// Whose share a request uses. Further tokens or addresses don't enlarge an owner's share.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Client {
    Owner(Owner),
    Token(TokenName),
    Address(IpAddr),
}

/// A slot, until the value is dropped.
#[derive(Debug)]
pub(crate) struct Counted {
    crowd: Crowd,
    client: Client,
    pub(crate) is_reserved: bool,
}

/// The use of a limited number of slots, as one client sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) own: usize,
    pub(crate) all: usize,
    pub(crate) capacity: usize,
}

impl Crowd {
    /// Takes one of `capacity` slots, unless the client has used up its share.
    pub(crate) fn admit(&self, client: &Client, capacity: usize) -> Option<Counted> {
        let mut slots = self.slots.lock();
        let usage = Usage { own: slots.clients.get(client).copied().unwrap_or(0), all: slots.all, capacity };
        if !usage.allows_another() {
            return None;
        }
        slots.all += 1;
        *slots.clients.entry(client.clone()).or_default() += 1;
        Some(Counted { crowd: self.clone(), client: client.clone(), is_reserved: usage.is_in_reserve() })
    }
}

impl Client {
    pub(crate) fn of(caller: Option<&Caller>, address: IpAddr) -> Self {
        match caller {
            Some(Caller::Holder(name, token)) => {
                token.owner().cloned().map_or_else(|| Self::Token(name.clone()), Self::Owner)
            }
            Some(Caller::Local | Caller::Reader | Caller::Anybody) | None => Self::Address(client_of(address)),
        }
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let mut slots = self.crowd.slots.lock();
        slots.all -= 1;
        if let Some(own) = slots.clients.get_mut(&self.client) {
            *own -= 1;
            if *own == 0 {
                slots.clients.remove(&self.client);
            }
        }
    }
}

impl Usage {
    /// Any client may take the first three quarters. The rest is for clients that hold less than a quarter of what is
    /// free, so only many clients together can use it up.
    pub(crate) const fn allows_another(self) -> bool {
        !self.is_in_reserve() || 4 * self.own < self.free()
    }

    const fn is_in_reserve(self) -> bool {
        self.free() <= self.capacity / 4
    }

    const fn free(self) -> usize {
        self.capacity.saturating_sub(self.all)
    }
}

/// One address for all that a client may have.
pub(crate) fn client_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        // Providers give a customer all addresses with the same first 64 bits.
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::{Client, Counted, Crowd};

    #[test]
    fn greedy_clients_leave_slots_for_the_next() {
        let crowd = Crowd::default();
        let take_all = |address: &str| -> Vec<Counted> {
            let client = Client::of(None, address.parse().unwrap());
            std::iter::from_fn(|| crowd.admit(&client, 640)).collect()
        };
        let held = ["2001:db8::1", "2001:db8::2", "2001:db8:0:1::1", "127.0.0.1"].map(take_all);
        assert_eq!(held.each_ref().map(Vec::len), [480, 0, 32, 26]);
        drop(held);
        let slots = crowd.slots.lock();
        assert!(slots.all == 0 && slots.clients.is_empty());
    }
}
