//! Moves slow work to blocking threads, so that it doesn't delay the runtime's other tasks, such as sending heartbeats.

use std::cell::Cell;
use std::future::pending;
use std::panic::resume_unwind;

use tokio::runtime::Handle;
use tokio::task::JoinError;

thread_local! {
    static WORKS_IN_PLACE: Cell<bool> = const { Cell::new(false) };
}

/// Sets whether this thread runs slow work itself instead of offloading it, as a deterministic simulation requires.
pub fn set_works_in_place(in_place: bool) {
    WORKS_IN_PLACE.set(in_place);
}

/// The Tokio runtime to offload slow work to; `None` if the work must run on the calling thread.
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
        // The blocking task was cancelled, so the runtime is shutting down. Wait until it drops this task too.
        Err(Err(_cancelled)) => pending().await,
    }
}

/// As [`offload`], but short work runs on the calling thread, because switching threads would cost more than the work.
pub(crate) async fn offload_if<T: Send + 'static>(is_long: bool, work: impl FnOnce() -> T + Send + 'static) -> T {
    if is_long { offload(work).await } else { work() }
}

/// The maximum number of bytes for which work runs on the calling thread instead of being offloaded.
pub(crate) const SHORT_BYTES_MAX: usize = 32 << 10;

/// The maximum number of blocks for which work runs on the calling thread instead of being offloaded.
pub(crate) const SHORT_BLOCKS_MAX: usize = 16;
