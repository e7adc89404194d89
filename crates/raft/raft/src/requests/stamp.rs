//! A request's stamp: its position in the log, from which all members derive the same age for its id.
//!
//! The stamp is stored in the request while the member decodes it. So the stamp passes through any wrapper of
//! `Deduplicated`, however that groups its commands, and on whichever thread it applies them.

use core::cell::Cell;

use blockraft_types::LogIndex;

/// The log index and retention horizon of the entry that contains a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) index: LogIndex,
    /// The request ids recorded up to this log index are older than the retention time. `None` in an entry of protocol
    /// 1.
    pub(crate) horizon: Option<LogIndex>,
}

impl Stamp {
    /// Runs `decode`, and attaches this stamp to every request that it deserializes.
    pub(crate) fn during<T>(self, decode: impl FnOnce() -> T) -> T {
        CURRENT.set(Some(self));
        let decoded = decode();
        CURRENT.set(None);
        decoded
    }

    /// Returns the stamp of the committed command that is being decoded on this thread, if any.
    pub(super) fn current() -> Option<Self> {
        CURRENT.get()
    }
}

thread_local! {
    static CURRENT: Cell<Option<Stamp>> = const { Cell::new(None) };
}
