//! The memory that all transfers of a node share.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Mutex, Notify};
use tokio::time::timeout;

/// A limit for the bytes that transfers hold in memory together. Clones share it. The default has no limit.
///
/// A transfer [waits](Self::reserve) for the one block that it needs to continue. It only [tries](Self::try_reserve) to
/// reserve anything else, so slow clients can't fill the budget with read-ahead.
#[derive(Clone, Debug, Default)]
pub struct MemoryBudget(Option<Arc<Shared>>);

/// Bytes of a [`MemoryBudget`], which are released on drop.
#[derive(Debug, Default)]
#[must_use]
pub struct Reservation {
    budget: MemoryBudget,
    bytes: usize,
}

#[derive(Debug, Default)]
struct Shared {
    total: AtomicUsize,
    used: AtomicUsize,
    /// Held by the first waiter. The others queue for it.
    queue: Mutex<()>,
    released: Notify,
}

struct Attached {
    bytes: Bytes,
    _reservation: Reservation,
}

impl MemoryBudget {
    /// A budget of `total` bytes.
    #[must_use]
    pub fn new(total: usize) -> Self {
        Self(Some(Arc::new(Shared { total: total.into(), ..Shared::default() })))
    }

    /// Changes the limit of a budget from [`new`](Self::new).
    pub fn set_total(&self, total: usize) {
        if let Some(shared) = &self.0 {
            shared.total.store(total, Ordering::SeqCst);
        }
    }

    /// The limit in bytes.
    #[must_use]
    pub fn total(&self) -> usize {
        self.0.as_ref().map_or(usize::MAX, |shared| shared.total.load(Ordering::SeqCst))
    }

    /// The reserved bytes.
    #[must_use]
    pub fn used(&self) -> usize {
        self.0.as_ref().map_or(0, |shared| shared.used.load(Ordering::SeqCst))
    }

    /// Reserves bytes that a transfer can't continue without, and waits for them in arrival order. Cancel safe.
    ///
    /// Small amounts never wait: the number of requests limits them. The first in the queue exceeds the limit after a
    /// second, because the holders may be stalled, or may themselves depend on a waiter, as the streams of an HTTP/2
    /// connection can. So every wait ends, and the excess grows by at most one reservation per second.
    pub async fn reserve(&self, bytes: usize) -> Reservation {
        if let Some(reservation) = self.reserve_now(bytes) {
            return reservation;
        }
        let Some(shared) = &self.0 else { return self.charge(bytes) };
        let _first = shared.queue.lock().await;
        let fitting = async {
            loop {
                let released = shared.released.notified();
                match self.reserve_within(bytes, self.total().max(bytes)) {
                    Some(reservation) => return reservation,
                    None => released.await,
                }
            }
        };
        timeout(STALL_TIMEOUT, fitting).await.unwrap_or_else(|_| self.charge(bytes))
    }

    /// As [`reserve`](Self::reserve), but `None` instead of a wait.
    #[must_use]
    pub fn reserve_now(&self, bytes: usize) -> Option<Reservation> {
        if bytes <= SMALL_BYTES_MAX {
            return Some(self.charge(bytes));
        }
        // Only waiters hold the lock for longer than this line.
        let has_waiters = self.0.as_ref().is_some_and(|shared| shared.queue.try_lock().is_err());
        if has_waiters { None } else { self.reserve_within(bytes, self.total()) }
    }

    /// Reserves bytes that only make a transfer faster, if that leaves two thirds of the budget free.
    #[must_use]
    pub fn try_reserve(&self, bytes: usize) -> Option<Reservation> {
        self.reserve_within(bytes, self.total() / 3)
    }

    /// The most bytes that [`try_reserve`](Self::try_reserve) would grant now.
    #[must_use]
    pub fn spare(&self) -> usize {
        (self.total() / 3).saturating_sub(self.used())
    }

    /// Counts bytes that are already in memory, even beyond the limit.
    pub fn charge(&self, bytes: usize) -> Reservation {
        let mut reservation = Reservation { budget: self.clone(), bytes: 0 };
        reservation.resize(bytes);
        reservation
    }

    fn reserve_within(&self, bytes: usize, limit: usize) -> Option<Reservation> {
        if let Some(shared) = &self.0 {
            let add = |used: usize| used.checked_add(bytes).filter(|sum| *sum <= limit);
            shared.used.fetch_update(Ordering::SeqCst, Ordering::SeqCst, add).ok()?;
        }
        Some(Reservation { budget: self.clone(), bytes })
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
        if let Some(shared) = &self.budget.0 {
            if self.bytes < bytes {
                shared.used.fetch_add(bytes - self.bytes, Ordering::SeqCst);
            } else if bytes < self.bytes {
                shared.used.fetch_sub(self.bytes - bytes, Ordering::SeqCst);
                shared.released.notify_waiters();
            }
        }
        self.bytes = bytes;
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
