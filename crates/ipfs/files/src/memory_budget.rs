//! The memory that all transfers of a node share.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, timeout};

/// A limit for the bytes that transfers hold in memory together. Clones share it. The default has no limit.
///
/// A transfer [waits](Self::reserve) for the one block that it needs to continue. For anything else, it only
/// [tries](Self::try_reserve) to reserve memory, without waiting. While it waits for its client, it [parks](Self::park)
/// the data that it holds, and the budget reclaims that memory if memory is short.
///
/// | Part | Limit |
/// |---|---|
/// | [Buffers](Self::charge_buffer) of connections | Limited by request admission. At least a quarter of the budget remains for blocks |
/// | Blocks | The budget minus the buffers |
/// | of which read-ahead | Half of that, and at most a third of the budget |
/// | of which blocks that sockets hold | A sixteenth of the budget |
/// | of which blocks that are read again | One per 8 MiB of the budget |
#[derive(Clone, Debug, Default)]
pub struct MemoryBudget(Option<Arc<Mutex<BudgetState>>>);

/// A number of bytes reserved from a [`MemoryBudget`], and released on drop.
#[derive(Debug, Default)]
#[must_use]
pub struct MemoryReservation {
    budget: MemoryBudget,
    bytes: usize,
    account: MemoryCategory,
}

/// A value whose memory the budget may take back while its owner waits for a client.
#[must_use]
pub struct ReclaimableValue<T> {
    value: Arc<Mutex<Option<T>>>,
    budget: MemoryBudget,
    ticket: Option<ReclaimKey>,
}

/// Orders parked values: the time at which a value began to wait for its client, and a unique number that breaks ties.
type ReclaimKey = (Instant, u64);

struct ReleaseCallback(Box<dyn FnOnce() + Send>);

#[derive(Clone, Copy, Debug, Default)]
enum MemoryCategory {
    #[default]
    Blocks,
    Buffers,
    /// The part of the `Blocks` memory that has been handed to a socket, and so can't be reclaimed.
    Lent,
}

#[derive(Debug, Default)]
struct BudgetState {
    total: usize,
    /// The bytes currently reserved for blocks.
    used: usize,
    buffers: usize,
    lent: usize,
    parked: BTreeMap<ReclaimKey, ReleaseCallback>,
    tickets: u64,
    /// Limits how many slow transfers read their blocks again at once. Created on first use, and sized from `total`.
    rereads: Option<Arc<Semaphore>>,
    /// Extra bytes allowed beyond the limit to unblock a stalled queue of waiters. Reset once usage has dropped.
    overdraft: usize,
    waiters: VecDeque<(usize, oneshot::Sender<MemoryReservation>)>,
    /// When the queue of waiting reservations last became non-empty, or last had a reservation granted. Used to detect
    /// a stall.
    moved: Option<Instant>,
}

struct BudgetedBytes<R> {
    bytes: Bytes,
    _reservation: R,
}

impl MemoryBudget {
    /// A budget of `total` bytes.
    #[must_use]
    pub fn new(total: usize) -> Self {
        Self(Some(Arc::new(Mutex::new(BudgetState { total, ..BudgetState::default() }))))
    }

    /// Changes the limit of a budget from [`new`](Self::new).
    pub fn set_total(&self, total: usize) {
        self.update(|state| {
            state.total = total;
            state.rereads = None;
        });
    }

    /// The limit in bytes.
    #[must_use]
    pub fn total(&self) -> usize {
        self.0.as_ref().map_or(usize::MAX, |state| state.lock().total)
    }

    /// The reserved bytes.
    #[must_use]
    pub fn used(&self) -> usize {
        self.0.as_ref().map_or(0, |state| {
            let state = state.lock();
            state.used + state.buffers
        })
    }

    /// Reserves bytes that a transfer can't continue without, and waits for them in arrival order. Cancel safe.
    ///
    /// Small reservations never wait, because the request limit already caps their total. If the queue doesn't advance
    /// for a second, stalled transfers are holding memory that can't be reclaimed, such as parts of uploads. The limit
    /// is then raised just enough for the first waiter, until that memory is released, so no wait lasts forever.
    pub async fn reserve(&self, bytes: usize) -> MemoryReservation {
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
            if let Ok(reservation) = timeout(RECLAIM_INTERVAL, &mut granted).await {
                return reservation.unwrap_or_else(|_| self.charge(bytes));
            }
            self.reclaim();
            self.update(BudgetState::overdraw_if_stalled);
        }
    }

    /// As [`reserve`](Self::reserve), but returns `None` instead of waiting.
    #[must_use]
    pub fn reserve_now(&self, bytes: usize) -> Option<MemoryReservation> {
        self.reserve_if(bytes, |state| bytes <= SMALL_BYTES_MAX || (state.waiters.is_empty() && state.fits(bytes)))
    }

    /// Reserves optional memory that only speeds a transfer up. Returns `None` if that would exceed the read-ahead
    /// limit.
    #[must_use]
    pub fn try_reserve(&self, bytes: usize) -> Option<MemoryReservation> {
        self.reserve_if(bytes, |state| bytes <= state.spare())
    }

    /// The maximum number of bytes that [`try_reserve`](Self::try_reserve) would grant now.
    #[must_use]
    pub fn spare(&self) -> usize {
        self.reclaim();
        self.0.as_ref().map_or(usize::MAX, |state| state.lock().spare())
    }

    /// Charges bytes that are already in memory to the budget, even if that exceeds the limit.
    pub fn charge(&self, bytes: usize) -> MemoryReservation {
        self.charge_to(MemoryCategory::Blocks, bytes)
    }

    /// Charges buffer memory to the budget, for bytes whose lifetime depends on the client. Never waits, so the caller
    /// must limit the total.
    pub fn charge_buffer(&self, bytes: usize) -> MemoryReservation {
        self.charge_to(MemoryCategory::Buffers, bytes)
    }

    /// Registers `value` as reclaimable while it waits for a client, which it has done from the time `since`. If the
    /// wait is long and memory is short, another task calls `release` to free its memory. `release` must neither block
    /// nor reserve memory.
    pub fn park<T: Send + 'static>(&self, value: T, since: Instant, release: fn(&mut T)) -> ReclaimableValue<T> {
        let value = Arc::new(Mutex::new(Some(value)));
        let ticket = self.0.as_ref().map(|state| {
            let shared = Arc::clone(&value);
            let release = ReleaseCallback(Box::new(move || {
                if let Some(value) = shared.lock().as_mut() {
                    release(value);
                }
            }));
            let mut state = state.lock();
            state.tickets += 1;
            let ticket = (since, state.tickets);
            state.parked.insert(ticket, release);
            ticket
        });
        ReclaimableValue { value, budget: self.clone(), ticket }
    }

    /// Reserves `bytes` for handing a block to a socket without copying it. Returns `None` if sockets would then hold
    /// more than a sixteenth of the budget.
    pub(crate) fn lend(&self, bytes: usize) -> Option<MemoryReservation> {
        let is_allowed = self.0.as_ref().is_none_or(|state| {
            let state = state.lock();
            state.lent + bytes <= state.total / 16
        });
        is_allowed.then(|| self.charge_to(MemoryCategory::Lent, bytes))
    }

    /// Waits for the permit that a slow transfer needs to read its blocks again while memory is short; returns `None`
    /// if memory isn't short. The permits limit the memory and CPU time of slow transfers.
    pub(crate) async fn reread_permit(&self) -> Option<OwnedSemaphorePermit> {
        let state = self.0.as_ref()?;
        let rereads = {
            let mut state = state.lock();
            let permits = (state.total / (8 << 20)).clamp(2, 4096);
            Arc::clone(state.rereads.get_or_insert_with(|| Arc::new(Semaphore::new(permits))))
        };
        let mut permit = std::pin::pin!(rereads.acquire_owned());
        loop {
            self.reclaim();
            if !state.lock().is_short() {
                return None;
            }
            if let Ok(permit) = timeout(RECLAIM_INTERVAL, &mut permit).await {
                return permit.ok();
            }
        }
    }

    /// Frees the memory of values that have waited too long for a client, oldest first, as long as memory is short.
    fn reclaim(&self) {
        let Some(state) = &self.0 else { return };
        loop {
            let Some(ReleaseCallback(release)) = state.lock().overdue() else { return };
            release();
        }
    }

    fn charge_to(&self, account: MemoryCategory, bytes: usize) -> MemoryReservation {
        let mut reservation = MemoryReservation { budget: self.clone(), bytes: 0, account };
        reservation.resize(bytes);
        reservation
    }

    /// Calls `read` and reserves memory for its result, whose size is known only afterwards. If the value is larger
    /// than `expected` and doesn't fit in the budget, drops it, waits for enough memory, and reads it again.
    ///
    /// # Errors
    ///
    /// The error of `read`.
    pub async fn load<T, E, F>(&self, expected: usize, read: impl Fn() -> F) -> Result<(T, MemoryReservation), E>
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

    fn reserve_if(&self, bytes: usize, is_allowed: impl FnOnce(&BudgetState) -> bool) -> Option<MemoryReservation> {
        self.reclaim();
        if let Some(state) = &self.0 {
            let mut state = state.lock();
            if !is_allowed(&state) {
                return None;
            }
            state.used += bytes;
        }
        Some(MemoryReservation { budget: self.clone(), bytes, account: MemoryCategory::Blocks })
    }

    /// Applies `change` to the state, and then grants reservations to the waiters that now fit. Granting them here
    /// means that a waiter whose future isn't polled doesn't block the others.
    fn update(&self, change: impl FnOnce(&mut BudgetState)) {
        let Some(state) = &self.0 else { return };
        let granted: Vec<_> = {
            let mut state = state.lock();
            change(&mut state);
            std::iter::from_fn(|| state.grant()).collect()
        };
        for (bytes, waiter) in granted {
            let _cancelled =
                waiter.send(MemoryReservation { budget: self.clone(), bytes, account: MemoryCategory::Blocks });
        }
    }
}

// No caller's code runs under the lock, so a panic can't leave the state half changed.
impl UnwindSafe for MemoryBudget {}
impl RefUnwindSafe for MemoryBudget {}

impl BudgetState {
    const fn buffers_max(&self) -> usize {
        self.total / 4 * 3
    }

    fn blocks_max(&self) -> usize {
        self.total - self.buffers.min(self.buffers_max())
    }

    fn read_ahead_max(&self) -> usize {
        (self.total / 3).min(self.blocks_max() / 2)
    }

    fn spare(&self) -> usize {
        self.read_ahead_max().saturating_sub(self.used)
    }

    /// Whether memory is short: the memory in use exceeds half of the read-ahead limit. The other half is kept free for
    /// fast transfers.
    fn is_short(&self) -> bool {
        self.used > self.read_ahead_max() / 2
    }

    fn overdue(&mut self) -> Option<ReleaseCallback> {
        let is_short = self.is_short();
        let oldest = self.parked.first_entry().filter(|oldest| is_short && oldest.key().0.elapsed() >= SLOW_AFTER)?;
        Some(oldest.remove())
    }

    /// Whether `bytes` more fit within the memory limit for blocks. A request for over half of that limit needs only
    /// half to be free, because caches always use some of it.
    fn fits(&self, bytes: usize) -> bool {
        let limit = self.blocks_max();
        self.used.saturating_add(bytes.min(limit / 2)) <= limit.saturating_add(self.overdraft)
    }

    fn first_waiter(&mut self) -> Option<usize> {
        while self.waiters.front()?.1.is_closed() {
            self.waiters.pop_front();
        }
        self.waiters.front().map(|(bytes, _)| *bytes)
    }

    fn grant(&mut self) -> Option<(usize, oneshot::Sender<MemoryReservation>)> {
        let bytes = self.first_waiter().filter(|bytes| self.fits(*bytes))?;
        self.used += bytes;
        self.moved = Some(Instant::now());
        self.waiters.pop_front()
    }

    fn overdraw_if_stalled(&mut self) {
        if let Some(bytes) = self.first_waiter()
            && self.moved.is_some_and(|moved| moved.elapsed() >= STALL_TIMEOUT)
        {
            self.overdraft = self.used.saturating_add(bytes).saturating_sub(self.blocks_max());
        }
    }

    fn resize(&mut self, account: MemoryCategory, before: usize, after: usize) {
        let sum = match account {
            MemoryCategory::Blocks => &mut self.used,
            MemoryCategory::Buffers => &mut self.buffers,
            MemoryCategory::Lent => &mut self.lent,
        };
        *sum = *sum - before + after;
        if after < before && self.used <= self.blocks_max() / 4 * 3 {
            self.overdraft = 0;
        }
    }
}

impl MemoryReservation {
    /// The reserved bytes.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the reservation to `bytes`, for example to replace an estimate with the real size. Never waits, even if
    /// this exceeds the limit.
    pub fn resize(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        if before != bytes {
            self.budget.update(|state| state.resize(self.account, before, bytes));
        }
    }

    /// Parks the reservation for data that can't be read again, and so can't be freed. If the client is slow, the bytes
    /// are reclassified as buffers (up to the buffer limit), which frees read-ahead capacity for other transfers.
    pub fn park(self) -> ReclaimableValue<Self> {
        let budget = self.budget.clone();
        budget.park(self, Instant::now(), |reservation| {
            let has_space = reservation.budget.0.as_ref().is_some_and(|state| {
                let state = state.lock();
                state.buffers + reservation.bytes <= state.buffers_max()
            });
            if has_space {
                *reservation = reservation.budget.charge_buffer(reservation.bytes);
            }
        })
    }

    /// Absorbs `other`, which must be a reservation for blocks from the same budget.
    pub fn merge(&mut self, mut other: Self) {
        self.bytes += std::mem::take(&mut other.bytes);
    }

    /// Moves `bytes` bytes of this reservation into a new one. If this reservation has fewer, the difference is
    /// [charged](MemoryBudget::charge) to the budget.
    pub fn split(&mut self, bytes: usize) -> Self {
        let mut part = Self { budget: self.budget.clone(), bytes: bytes.min(self.bytes), account: self.account };
        self.bytes -= part.bytes;
        part.resize(bytes);
        part
    }

    /// Ties this reservation to `bytes`, without copying them: it is released when the last clone or slice of the
    /// result is dropped.
    #[must_use]
    pub fn attach(self, bytes: Bytes) -> Bytes {
        if self.budget.0.is_none() { bytes } else { Bytes::from_owner(BudgetedBytes { bytes, _reservation: self }) }
    }

    /// As [`attach`](Self::attach), for a response that can't be read again. The reservation is [parked](Self::park).
    #[must_use]
    pub fn attach_parked(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(BudgetedBytes { bytes, _reservation: self.park() })
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl<T> ReclaimableValue<T> {
    /// Unparks and returns the value, whose memory may have been released in the meantime.
    ///
    /// # Panics
    ///
    /// Never: the value is taken only here.
    #[must_use]
    pub fn resume(self) -> T {
        let value = self.value.lock().take();
        value.expect("only this method takes the value")
    }
}

impl<T> Drop for ReclaimableValue<T> {
    fn drop(&mut self) {
        if let (Some(state), Some(ticket)) = (&self.budget.0, self.ticket) {
            // Unregister the value's release callback. Dropping it under the lock is safe: `self` still has an `Arc` to
            // the value, so no reservation is released, which would take the lock again.
            state.lock().parked.remove(&ticket);
        }
    }
}

impl<T> fmt::Debug for ReclaimableValue<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ReclaimableValue").finish_non_exhaustive()
    }
}

impl fmt::Debug for ReleaseCallback {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("ReleaseCallback")
    }
}

// The wrapper adds no state that a panic could leave half changed.
impl<T: UnwindSafe> UnwindSafe for ReclaimableValue<T> {}
impl<T: RefUnwindSafe> RefUnwindSafe for ReclaimableValue<T> {}

impl<R> AsRef<[u8]> for BudgetedBytes<R> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

const SMALL_BYTES_MAX: usize = 64 << 10;

/// A client that takes longer than this to consume one block is treated as slow.
pub(crate) const SLOW_AFTER: Duration = Duration::from_millis(250);

/// How often a transfer that is waiting for memory tries to reclaim it from parked values.
const RECLAIM_INTERVAL: Duration = Duration::from_millis(50);

const STALL_TIMEOUT: Duration = Duration::from_secs(1);
