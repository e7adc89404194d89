//! The protocol version of the log entries that this thread is applying.
//!
//! A block store chooses its rules by this version. Unlike a trait method, a thread-local value reaches the store even
//! through a wrapper that forwards nothing.

use core::cell::Cell;

/// The protocol version of all commands in the running call of `apply_batch`; 1 outside such a call.
///
/// It is the same on all members and in every replay. It may fall again, since proposers learn of a new version one by one.
#[must_use]
pub fn applied_protocol() -> u32 {
    CURRENT.get()
}

/// Runs `apply` with commands of `protocol`.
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
