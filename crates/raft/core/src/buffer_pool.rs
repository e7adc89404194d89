//! Reuses buffers that the caller has given back, within limits.

use alloc::vec::Vec;
use core::hash::{Hash, Hasher};
use core::{fmt, mem};

use blockraft_types::Position;
use blockraft_types::membership::MEMBERS_MAX;

/// Empty buffers for [`AppendRange::terms`](crate::AppendRange::terms), at most one for each member.
///
/// The buffers aren't part of a member's state: all pools compare, hash and print as equal, and a cloned pool is empty.
#[derive(Default)]
pub(crate) struct TermBufferPool(Vec<Vec<Position>>);

impl TermBufferPool {
    /// Takes an empty buffer from the pool, or returns a new one if the pool is empty.
    pub(crate) fn take(&mut self) -> Vec<Position> {
        self.0.pop().unwrap_or_default()
    }

    pub(crate) fn keep(&mut self, mut terms: Vec<Position>) {
        empty(&mut terms);
        if terms.capacity() > 0 && self.0.len() < MEMBERS_MAX {
            self.0.push(terms);
        }
    }
}

impl Clone for TermBufferPool {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl PartialEq for TermBufferPool {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for TermBufferPool {}

impl Hash for TermBufferPool {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl fmt::Debug for TermBufferPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TermBufferPool")
    }
}

/// Moves the items of `own` into `callers` by swapping the buffers. The old items of `callers` are dropped, and `own`
/// is left empty.
#[inline]
pub(crate) fn exchange<T>(own: &mut Vec<T>, callers: &mut Vec<T>) {
    empty(callers);
    if !own.is_empty() {
        mem::swap(own, callers);
    }
}

/// Drops the items of `buffer`, and frees a buffer that has grown too large to keep.
#[inline]
pub(crate) fn empty<T>(buffer: &mut Vec<T>) {
    if buffer.capacity() > ITEMS_MAX {
        *buffer = Vec::new();
    } else {
        buffer.clear();
    }
}

/// The maximum capacity, in items, of a buffer that is kept for reuse, so that memory is freed again after a burst.
const ITEMS_MAX: usize = 4_096;
