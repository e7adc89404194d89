//! Moves long work off the threads of the runtime, whose other tasks may have to send heartbeats.

use std::cell::Cell;
use std::future::pending;
use std::panic::resume_unwind;

use tokio::runtime::Handle;
use tokio::task::JoinError;

thread_local! {
    static WORKS_IN_PLACE: Cell<bool> = const { Cell::new(false) };
}

/// Makes the calling thread do all long work itself, as a deterministic simulation needs.
pub fn set_works_in_place(in_place: bool) {
    WORKS_IN_PLACE.set(in_place);
}

/// The runtime for long work; `None` if the work runs on the calling thread.
pub(crate) fn runtime() -> Option<Handle> {
    Handle::try_current().ok().filter(|_| !WORKS_IN_PLACE.get())
}

/// Runs `work` on a blocking thread, or on the calling thread outside of a Tokio runtime. Cancellation doesn't stop the
/// work.
pub(crate) async fn offload<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let Some(runtime) = runtime() else { return work() };
    match runtime.spawn_blocking(work).await.map_err(JoinError::try_into_panic) {
        Ok(done) => done,
        Err(Ok(panic)) => resume_unwind(panic),
        // The runtime is shutting down, and drops this task too.
        Err(Err(_cancelled)) => pending().await,
    }
}

/// As [`offload`], but short work runs on the calling thread, because switching threads would cost more than the work.
pub(crate) async fn offload_if<T: Send + 'static>(is_long: bool, work: impl FnOnce() -> T + Send + 'static) -> T {
    if is_long { offload(work).await } else { work() }
}

/// Work on at most this many bytes counts as short.
pub(crate) const SHORT_BYTES_MAX: usize = 32 << 10;

/// Work on at most this many blocks counts as short.
pub(crate) const SHORT_BLOCKS_MAX: usize = 16;
