//! Reusable buffers for large transfers.
//!
//! Without reuse, the allocator takes each block-sized buffer from the kernel and returns it, and the kernel has to
//! clear every page again.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;

/// A buffer for received bytes, which returns to the pool after its last use.
#[derive(Debug)]
pub(crate) struct PooledBuffer {
    bytes: Vec<u8>,
}

/// The pool of idle buffers.
#[derive(Debug)]
struct IdleBuffers {
    by_capacity: BTreeMap<usize, Vec<Vec<u8>>>,
    capacity: usize,
}

impl PooledBuffer {
    /// An empty buffer with capacity for `length` bytes.
    pub(crate) fn for_bytes(length: usize) -> Self {
        let reused = if length < REUSED_BYTES_MIN { None } else { IDLE.lock().take(length) };
        Self { bytes: reused.unwrap_or_else(|| Vec::with_capacity(length)) }
    }

    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn extend(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Converts the buffer to `Bytes` without copying.
    pub(crate) fn freeze(mut self) -> Bytes {
        if self.bytes.capacity() < REUSED_BYTES_MIN {
            std::mem::take(&mut self.bytes).into()
        } else {
            Bytes::from_owner(self)
        }
    }
}

impl AsRef<[u8]> for PooledBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for PooledBuffer {
    fn drop(&mut self) {
        if self.bytes.capacity() >= REUSED_BYTES_MIN {
            IDLE.lock().give_back(std::mem::take(&mut self.bytes));
        }
    }
}

impl IdleBuffers {
    /// The smallest idle buffer whose capacity is at least `length`, and at most a quarter more.
    fn take(&mut self, length: usize) -> Option<Vec<u8>> {
        let (&capacity, buffers) = self.by_capacity.range_mut(length..=length + length / 4).next()?;
        let buffer = buffers.pop();
        if buffers.is_empty() {
            self.by_capacity.remove(&capacity);
        }
        self.capacity -= buffer.as_ref().map_or(0, Vec::capacity);
        buffer
    }

    fn give_back(&mut self, mut buffer: Vec<u8>) {
        let capacity = buffer.capacity();
        if self.capacity + capacity <= IDLE_BYTES_MAX {
            buffer.clear();
            self.capacity += capacity;
            self.by_capacity.entry(capacity).or_default().push(buffer);
        }
    }
}

static IDLE: Mutex<IdleBuffers> = Mutex::new(IdleBuffers { by_capacity: BTreeMap::new(), capacity: 0 });

/// Smaller buffers aren't reused, because the allocator has memory ready for them.
const REUSED_BYTES_MIN: usize = 64 << 10;

/// Maximum total capacity of the idle buffers in the process.
const IDLE_BYTES_MAX: usize = 32 << 20;

#[cfg(test)]
mod tests;
