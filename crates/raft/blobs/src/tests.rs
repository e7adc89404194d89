//! Tests of whole groups, in virtual time.

use core::cell::Cell;

thread_local! {
    /// Replaces the chunk size on this thread, so that a few bytes fill many pages.
    pub(crate) static CHUNK_BYTES: Cell<Option<u64>> = const { Cell::new(None) };
}
