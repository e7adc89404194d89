//! Tests of the logic, and of whole groups in virtual time.

mod audit;
mod calls;
mod formats;
mod group;
mod history;
mod lifetimes;
mod logic;
mod operations;
mod simulation;

use core::cell::Cell;

thread_local! {
    /// Replaces the chunk size on this thread, so that a few bytes fill many pages.
    pub(crate) static CHUNK_BYTES: Cell<Option<u64>> = const { Cell::new(None) };
}
