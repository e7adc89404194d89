//! The protocol version of the log entries that this thread is applying.
//!
//! A block store chooses its rules by this version. It is passed in a thread-local because an application that wraps
//! the store might not forward a trait method.

use core::cell::Cell;

/// Returns the protocol version of the commands in the current `apply_batch` call, or 1 outside such a call.
///
/// The value is the same on all members and in every replay. It may decrease from one call to the next, since proposers
/// learn of a new version at different times.
#[must_use]
pub fn applied_protocol() -> u32 {
    CURRENT.get()
}

/// Runs `apply` with `applied_protocol` set to `protocol`, and then restores the previous value.
pub fn with_applied_protocol<T>(protocol: u32, apply: impl FnOnce() -> T) -> T {
    let _restored_also_after_a_panic = AppliedProtocolGuard(CURRENT.replace(protocol));
    apply()
}

struct AppliedProtocolGuard(u32);

impl Drop for AppliedProtocolGuard {
    fn drop(&mut self) {
        CURRENT.set(self.0);
    }
}

thread_local! {
    static CURRENT: Cell<u32> = const { Cell::new(1) };
}
