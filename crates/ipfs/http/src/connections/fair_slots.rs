//! Shares a limited number of slots among clients, so that no client can take them all, and no stalled client keeps one
//! that another needs.

use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use blockraft_node::Owner;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::caller::Caller;
use crate::connections::stall::StallTracker;
use crate::connections::timeouts::{SLOT_TIMEOUT, STALL_GRACE};
use crate::token::TokenName;

/// The slots in use, by client. A client without slots takes no memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct FairRequestSlots {
    slots: Arc<Mutex<RequestSlotCounts>>,
}

#[derive(Debug, Default)]
struct RequestSlotCounts {
    /// The requests that hold a slot, by slot number.
    holders: HashMap<u64, RequestSlotClaim>,
    clients: HashMap<ClientShareKey, usize>,
    last_number: u64,
    /// The requests that wait for a slot, in arrival order, each with the slot limit that applies to it.
    waiters: VecDeque<(RequestSlotClaim, usize, oneshot::Sender<SlotPermit>)>,
}

/// A request that wants or holds a slot.
#[derive(Clone, Debug)]
pub(crate) struct RequestSlotClaim {
    pub(crate) client: ClientShareKey,
    /// The stall trackers of the upload and the response. With `None`, the request never loses its slot.
    pub(crate) stalls: Option<[StallTracker; 2]>,
}

/// Identifies the client whose share a request uses. More tokens or addresses don't enlarge an owner's share.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ClientShareKey {
    Owner(Owner),
    Token(TokenName),
    Address(IpAddr),
}

/// A slot, released on drop.
#[derive(Debug)]
pub(crate) struct SlotPermit {
    fair_slots: FairRequestSlots,
    number: u64,
}

/// How many slots one client holds (`own`), and how many all clients hold (`all`), out of `capacity`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlotUsage {
    pub(crate) own: usize,
    pub(crate) all: usize,
    pub(crate) capacity: usize,
}

impl FairRequestSlots {
    /// Takes one of `capacity` slots, unless the client has used up its share.
    pub(crate) fn admit(&self, client: &ClientShareKey, capacity: usize) -> Option<SlotPermit> {
        let mut slots = self.slots.lock();
        let is_free = slots.usage(client, capacity).allows_another();
        is_free.then(|| self.insert(&mut slots, RequestSlotClaim { client: client.clone(), stalls: None }))
    }

    /// As [`admit`](Self::admit), but if necessary aborts the longest-stalled transfer and takes its slot.
    pub(crate) fn take(&self, claim: &RequestSlotClaim, capacity: usize) -> Option<SlotPermit> {
        let mut slots = self.slots.lock();
        slots.make_space(&claim.client, capacity).then(|| self.insert(&mut slots, claim.clone()))
    }

    /// As [`take`](Self::take), but waits up to [`SLOT_TIMEOUT`]. The caller limits the number of waiters. Cancel safe.
    pub(crate) async fn wait(&self, claim: &RequestSlotClaim, capacity: usize) -> Option<SlotPermit> {
        let (sender, granted) = oneshot::channel();
        {
            let mut slots = self.slots.lock();
            if slots.usage(&claim.client, capacity).allows_another() {
                return Some(self.insert(&mut slots, claim.clone()));
            }
            slots.waiters.retain(|(_, _, waiter)| !waiter.is_closed());
            slots.waiters.push_back((claim.clone(), capacity, sender));
        }
        let granted = timeout(SLOT_TIMEOUT, granted).await;
        granted.ok().and_then(Result::ok).or_else(|| self.take(claim, capacity))
    }

    fn insert(&self, slots: &mut RequestSlotCounts, claim: RequestSlotClaim) -> SlotPermit {
        slots.last_number += 1;
        *slots.clients.entry(claim.client.clone()).or_default() += 1;
        slots.holders.insert(slots.last_number, claim);
        SlotPermit { fair_slots: self.clone(), number: slots.last_number }
    }
}

impl RequestSlotCounts {
    fn usage(&self, client: &ClientShareKey, capacity: usize) -> SlotUsage {
        SlotUsage { own: self.clients.get(client).copied().unwrap_or(0), all: self.holders.len(), capacity }
    }

    /// Whether `client` can have a slot now. A client that has used up its share can only replace its own requests.
    fn make_space(&mut self, client: &ClientShareKey, capacity: usize) -> bool {
        let usage = self.usage(client, capacity);
        if usage.allows_another() {
            return true;
        }
        let is_below_share = SlotUsage { all: usage.own, ..usage }.allows_another();
        let now = Instant::now();
        let longest = (self.holders.iter())
            .filter(|(_, holder)| is_below_share || holder.client == *client)
            .filter_map(|(number, holder)| Some((*number, holder.stalls.as_ref()?)))
            .map(|(number, stalls @ [upload, download])| {
                (upload.duration(now).max(download.duration(now)), number, stalls)
            })
            .max_by_key(|(duration, ..)| *duration);
        let Some((duration, number, stalls)) = longest else { return false };
        // If the longest stall has lasted for `STALL_GRACE`, abort that request to free its slot. Abort both its upload
        // and its response: an upload isn't polled while its response is blocked.
        let has_ended = duration >= STALL_GRACE && stalls.each_ref().map(StallTracker::end).contains(&true);
        if has_ended {
            self.remove(number);
        }
        has_ended
    }

    /// Releases slot `number`. Does nothing if the slot was already taken from its holder.
    fn remove(&mut self, number: u64) {
        if let Some(RequestSlotClaim { client, .. }) = self.holders.remove(&number)
            && let Some(own) = self.clients.get_mut(&client)
        {
            *own -= 1;
            if *own == 0 {
                self.clients.remove(&client);
            }
        }
    }
}

impl ClientShareKey {
    pub(crate) fn of(caller: Option<&Caller>, address: IpAddr) -> Self {
        match caller {
            Some(Caller::Holder(name, token)) => {
                token.owner().cloned().map_or_else(|| Self::Token(name.clone()), Self::Owner)
            }
            Some(Caller::Local | Caller::Reader | Caller::Anybody) | None => Self::Address(client_of(address)),
        }
    }
}

impl Drop for SlotPermit {
    fn drop(&mut self) {
        let mut slots = self.fair_slots.slots.lock();
        slots.remove(self.number);
        let next = slots.waiters.iter().position(|(claim, capacity, waiter)| {
            !waiter.is_closed() && slots.usage(&claim.client, *capacity).allows_another()
        });
        if let Some((claim, _, waiter)) = next.and_then(|next| slots.waiters.remove(next)) {
            let slot = self.fair_slots.insert(&mut slots, claim);
            // Unlock before sending the permit to the waiter: if the waiter was just cancelled, the permit is dropped
            // here, and its `drop` takes the lock.
            drop(slots);
            let _cancelled = waiter.send(slot);
        }
    }
}

impl SlotUsage {
    /// Whether the client may take another slot. Any client may take the first three quarters of the slots. The rest is
    /// for clients that hold less than a quarter of what is free, so only many clients together can use it up.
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

/// Maps an IP address to the address that identifies its client: for IPv6, the /64 prefix.
pub(crate) fn client_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        // Internet providers assign a whole /64 prefix to one customer, so clear the lower 64 bits.
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};
    use std::time::Duration;

    use futures::poll;
    use tokio::time::{Instant, advance};

    use super::{ClientShareKey, FairRequestSlots, RequestSlotClaim, SlotPermit};
    use crate::connections::stall::StallTracker;
    use crate::connections::timeouts::{SLOT_TIMEOUT, STALL_GRACE};

    fn claim(host: u8) -> RequestSlotClaim {
        RequestSlotClaim { client: ClientShareKey::Address([10, 0, 0, host].into()), stalls: Some(Default::default()) }
    }

    fn stall(claim: &RequestSlotClaim) -> &StallTracker {
        &claim.stalls.as_ref().unwrap()[0]
    }

    /// Simulates a transfer of `bytes` bytes that then waits for more. Returns `false` if the transfer was aborted.
    fn transfer(claim: &RequestSlotClaim, bytes: usize) -> bool {
        let context = Context::from_waker(Waker::noop());
        let _moved = stall(claim).watch(&context, Poll::Ready(()), |()| bytes);
        stall(claim).watch(&context, Poll::<()>::Pending, |()| 0).is_pending()
    }

    #[tokio::test(start_paused = true)]
    async fn the_longest_stall_ends_first_and_only_real_progress_keeps_a_slot() {
        let fair_slots = FairRequestSlots::default();
        let claims = [1, 2, 3].map(claim);
        let _slots = claims.each_ref().map(|claim| fair_slots.take(claim, 3).unwrap());
        for claim in &claims {
            transfer(claim, 0);
            advance(Duration::from_secs(1)).await;
        }
        assert!(fair_slots.take(&claim(4), 3).is_none(), "no stall is long enough");
        advance(STALL_GRACE).await;
        let [working, trickling, silent] = &claims;
        assert!(transfer(working, 16 << 10) && transfer(trickling, 1));
        let _first = fair_slots.take(&claim(4), 3).unwrap();
        assert!(!transfer(trickling, 0) && transfer(silent, 0));
        let _second = fair_slots.take(&claim(5), 3).unwrap();
        assert!(!transfer(silent, 0) && fair_slots.take(&claim(6), 3).is_none() && transfer(working, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_with_its_whole_share_ends_only_its_own_stalls() {
        let fair_slots = FairRequestSlots::default();
        let claims = [1, 1, 1, 2].map(claim);
        let _slots = claims.each_ref().map(|claim| fair_slots.take(claim, 4).unwrap());
        transfer(&claims[3], 0);
        advance(STALL_GRACE).await;
        assert!(fair_slots.take(&claim(1), 4).is_none());
        transfer(&claims[0], 0);
        advance(STALL_GRACE).await;
        assert!(fair_slots.take(&claim(1), 4).is_some() && !transfer(&claims[0], 0) && transfer(&claims[3], 0));
    }

    #[tokio::test(start_paused = true)]
    async fn waiters_get_slots_in_arrival_order_or_time_out() {
        let fair_slots = FairRequestSlots::default();
        let claims = [1, 2, 3].map(claim);
        let slot = fair_slots.take(&claim(4), 1).unwrap();
        let [mut cancelled, mut first, mut second] = claims.each_ref().map(|claim| Box::pin(fair_slots.wait(claim, 1)));
        for waiter in [&mut cancelled, &mut first, &mut second] {
            assert!(poll!(waiter).is_pending());
        }
        let began = Instant::now();
        drop((cancelled, slot));
        let _slot = first.await.unwrap();
        assert_eq!(began.elapsed(), Duration::ZERO);
        assert!(second.await.is_none() && began.elapsed() >= SLOT_TIMEOUT);
    }

    #[test]
    fn greedy_clients_leave_slots_for_the_next() {
        let fair_slots = FairRequestSlots::default();
        let take_all = |address: &str| -> Vec<SlotPermit> {
            let client = ClientShareKey::of(None, address.parse().unwrap());
            std::iter::from_fn(|| fair_slots.admit(&client, 640)).collect()
        };
        let held = ["2001:db8::1", "2001:db8::2", "2001:db8:0:1::1", "127.0.0.1"].map(take_all);
        assert_eq!(held.each_ref().map(Vec::len), [480, 0, 32, 26]);
        drop(held);
        let slots = fair_slots.slots.lock();
        assert!(slots.holders.is_empty() && slots.clients.is_empty());
    }
}
