//! The memory that all transfers of a node share.

use std::collections::VecDeque;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

/// A limit for the bytes that transfers hold in memory together. Clones share it. The default has no limit.
///
/// A transfer [waits](Self::reserve) for the one block that it needs to continue. It only [tries](Self::try_reserve) to
/// reserve anything else, so slow clients can't fill the budget with read-ahead.
#[derive(Clone, Debug, Default)]
pub struct MemoryBudget(Option<Arc<Mutex<State>>>);

/// Bytes of a [`MemoryBudget`], which are released on drop.
#[derive(Debug, Default)]
#[must_use]
pub struct Reservation {
    budget: MemoryBudget,
    bytes: usize,
}

#[derive(Debug, Default)]
struct State {
    total: usize,
    used: usize,
    /// Bytes allowed beyond `total` since a stall.
    overdraft: usize,
    waiters: VecDeque<(usize, oneshot::Sender<Reservation>)>,
    /// When the queue last formed or moved.
    moved: Option<Instant>,
}

struct Attached {
    bytes: Bytes,
    _reservation: Reservation,
}

impl MemoryBudget {
    /// A budget of `total` bytes.
    #[must_use]
    pub fn new(total: usize) -> Self {
        Self(Some(Arc::new(Mutex::new(State { total, ..State::default() }))))
    }

    /// Changes the limit of a budget from [`new`](Self::new).
    pub fn set_total(&self, total: usize) {
        self.update(|state| state.total = total);
    }

    /// The limit in bytes.
    #[must_use]
    pub fn total(&self) -> usize {
        self.0.as_ref().map_or(usize::MAX, |state| state.lock().total)
    }

    /// The reserved bytes.
    #[must_use]
    pub fn used(&self) -> usize {
        self.0.as_ref().map_or(0, |state| state.lock().used)
    }

    /// Reserves bytes that a transfer can't continue without, and waits for them in arrival order. Cancel safe.
    ///
    /// Small amounts never wait: the number of requests limits them. If the queue doesn't move for a second, the holders
    /// are stalled, and the limit rises just enough for the first waiter until they let go. So every wait ends, and
    /// transfers that do make progress pass the extra memory on to each other.
    pub async fn reserve(&self, bytes: usize) -> Reservation {
        if let Some(reservation) = self.reserve_now(bytes) {
            return reservation;
        }
        let (sender, mut granted) = oneshot::channel();
        self.update(|state| {
            if state.waiters.is_empty() {
                state.moved = Some(Instant::now());
            }
            state.waiters.push_back((bytes, sender));
        });
        loop {
            match timeout(STALL_TIMEOUT, &mut granted).await {
                Ok(reservation) => return reservation.unwrap_or_else(|_| self.charge(bytes)),
                Err(_) => self.update(State::overdraw_if_stalled),
            }
        }
    }

    /// As [`reserve`](Self::reserve), but `None` instead of a wait.
    #[must_use]
    pub fn reserve_now(&self, bytes: usize) -> Option<Reservation> {
        self.reserve_if(bytes, |state| bytes <= SMALL_BYTES_MAX || (state.waiters.is_empty() && state.fits(bytes)))
    }

    /// Reserves bytes that only make a transfer faster, if that leaves two thirds of the budget free.
    #[must_use]
    pub fn try_reserve(&self, bytes: usize) -> Option<Reservation> {
        self.reserve_if(bytes, |state| bytes <= state.spare())
    }

    /// The most bytes that [`try_reserve`](Self::try_reserve) would grant now.
    #[must_use]
    pub fn spare(&self) -> usize {
        self.0.as_ref().map_or(usize::MAX, |state| state.lock().spare())
    }

    /// Counts bytes that are already in memory, even beyond the limit.
    pub fn charge(&self, bytes: usize) -> Reservation {
        let mut reservation = Reservation { budget: self.clone(), bytes: 0 };
        reservation.resize(bytes);
        reservation
    }

    /// Loads a value whose size only `read` can tell. If the value is larger than `expected` and doesn't fit, it is
    /// dropped, and read again after the wait.
    ///
    /// # Errors
    ///
    /// The error of `read`.
    pub async fn load<T, E, F>(&self, expected: usize, read: impl Fn() -> F) -> Result<(T, Reservation), E>
    where
        F: Future<Output = Result<(T, usize), E>>,
    {
        let mut reservation = self.reserve(expected).await;
        let (value, bytes) = read().await?;
        if let Some(_more) = self.reserve_now(bytes.saturating_sub(expected)) {
            reservation.resize(bytes);
            return Ok((value, reservation));
        }
        drop((value, reservation));
        let reservation = self.reserve(bytes).await;
        Ok((read().await?.0, reservation))
    }

    fn reserve_if(&self, bytes: usize, is_allowed: impl FnOnce(&State) -> bool) -> Option<Reservation> {
        if let Some(state) = &self.0 {
            let mut state = state.lock();
            if !is_allowed(&state) {
                return None;
            }
            state.used += bytes;
        }
        Some(Reservation { budget: self.clone(), bytes })
    }

    /// Changes the state, and hands memory to waiters. A waiter that nobody polls thus delays no other.
    fn update(&self, change: impl FnOnce(&mut State)) {
        let Some(state) = &self.0 else { return };
        let granted: Vec<_> = {
            let mut state = state.lock();
            change(&mut state);
            std::iter::from_fn(|| state.grant()).collect()
        };
        for (bytes, waiter) in granted {
            let _cancelled = waiter.send(Reservation { budget: self.clone(), bytes });
        }
    }
}

// No code of the caller runs under the lock.
impl UnwindSafe for MemoryBudget {}
impl RefUnwindSafe for MemoryBudget {}

impl State {
    const fn spare(&self) -> usize {
        (self.total / 3).saturating_sub(self.used)
    }

    /// A huge amount needs only half of the budget to be free: caches and connections always hold some of it.
    fn fits(&self, bytes: usize) -> bool {
        self.used.saturating_add(bytes.min(self.total / 2)) <= self.total.saturating_add(self.overdraft)
    }

    fn first_waiter(&mut self) -> Option<usize> {
        while self.waiters.front()?.1.is_closed() {
            self.waiters.pop_front();
        }
        self.waiters.front().map(|(bytes, _)| *bytes)
    }

    fn grant(&mut self) -> Option<(usize, oneshot::Sender<Reservation>)> {
        let bytes = self.first_waiter().filter(|bytes| self.fits(*bytes))?;
        self.used += bytes;
        self.moved = Some(Instant::now());
        self.waiters.pop_front()
    }

    fn overdraw_if_stalled(&mut self) {
        if let Some(bytes) = self.first_waiter()
            && self.moved.is_some_and(|moved| STALL_TIMEOUT <= moved.elapsed())
        {
            self.overdraft = self.used.saturating_add(bytes).saturating_sub(self.total);
        }
    }

    const fn release(&mut self, bytes: usize) {
        self.used -= bytes;
        if self.used <= self.total / 4 * 3 {
            self.overdraft = 0;
        }
    }
}

impl Reservation {
    /// The reserved bytes.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Replaces an estimate with the real size. Never waits, even beyond the limit.
    pub fn resize(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        if before < bytes {
            self.budget.update(|state| state.used += bytes - before);
        } else if bytes < before {
            self.budget.update(|state| state.release(before - bytes));
        }
    }

    /// Adds the bytes of another reservation from the same budget.
    pub fn merge(&mut self, mut other: Self) {
        self.bytes += std::mem::take(&mut other.bytes);
    }

    /// Moves `bytes` into a reservation of their own. What this one lacks is [charged](MemoryBudget::charge).
    pub fn split(&mut self, bytes: usize) -> Self {
        let mut part = Self { budget: self.budget.clone(), bytes: bytes.min(self.bytes) };
        self.bytes -= part.bytes;
        part.resize(bytes);
        part
    }

    /// Keeps the reservation until the last clone or slice of the result is dropped. Nothing is copied.
    #[must_use]
    pub fn attach(self, bytes: Bytes) -> Bytes {
        if self.budget.0.is_none() { bytes } else { Bytes::from_owner(Attached { bytes, _reservation: self }) }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl AsRef<[u8]> for Attached {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

const SMALL_BYTES_MAX: usize = 64 << 10;

const STALL_TIMEOUT: Duration = Duration::from_secs(1);
