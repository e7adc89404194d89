//! Issues request ids, and recognises those issued by the current run of the process.

use blockraft_types::{BootNonce, Incarnation, RemoteRequestId};

#[derive(Debug)]
pub(crate) struct RequestIdAllocator {
    incarnation: Incarnation,
    boot: BootNonce,
    last: u64,
}

impl RequestIdAllocator {
    pub(crate) const fn new(incarnation: Incarnation, boot: BootNonce) -> Self {
        Self { incarnation, boot, last: 0 }
    }

    /// Returns a request number that this process hasn't used before.
    pub(crate) const fn draw(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    pub(crate) const fn remote(&self, counter: u64) -> RemoteRequestId {
        RemoteRequestId { incarnation: self.incarnation, boot: self.boot, counter }
    }

    /// Returns the counter of `ticket` if this run of the process issued it. Late responses to an earlier run must not
    /// match current requests.
    pub(crate) fn own(&self, ticket: RemoteRequestId) -> Option<u64> {
        (ticket.incarnation == self.incarnation && ticket.boot == self.boot).then_some(ticket.counter)
    }
}
