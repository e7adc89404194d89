//! Reuses buffers that the caller has given back, within limits.

use alloc::vec::Vec;
use core::hash::{Hash, Hasher};
use core::{fmt, mem};

use blockraft_types::Position;
use blockraft_types::membership::MEMBERS_MAX;

/// Empty buffers for [`AppendRange::terms`](crate::AppendRange::terms), at most one for each member.
///
/// The buffers are no part of a member's state: all values compare, hash and print alike, and a clone has no buffers.
#[derive(Default)]
pub(crate) struct TermBufferPool(Vec<Vec<Position>>);

impl TermBufferPool {
    /// An empty buffer, without capacity if none is spare.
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

/// Replaces the content of the caller's buffer with the core's items, and leaves `own` empty.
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

/// The largest capacity of a spare buffer, so that a burst doesn't hold memory for ever.
const ITEMS_MAX: usize = 4_096;
