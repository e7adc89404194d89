//! Tickets, which connect the result of a slow operation with what the tracker knows about that operation.

use std::collections::BTreeMap;

/// Stands for a running operation. Its holder brings it back at most once, since its number is then used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Ticket(usize);

/// The running operations of one kind. An event that affects their results is noted in each of them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Tickets<Operation>(BTreeMap<Ticket, Operation>);

impl<Operation> Tickets<Operation> {
    pub(super) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Issues the lowest free ticket, so that the tracker's state doesn't depend on how many operations have ended.
    pub(super) fn issue(&mut self, operation: Operation) -> Ticket {
        let ticket = Ticket(self.0.keys().enumerate().take_while(|(index, taken)| taken.0 == *index).count());
        self.0.insert(ticket, operation);
        ticket
    }

    pub(super) fn redeem(&mut self, ticket: Ticket) -> Option<Operation> {
        self.0.remove(&ticket)
    }

    pub(super) fn get(&self, ticket: Ticket) -> Option<&Operation> {
        self.0.get(&ticket)
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &Operation> {
        self.0.values()
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut Operation> {
        self.0.values_mut()
    }
}
