//! Sealed messages, which can't be sent until a persist batch is durable.

use blockraft_types::{GroupId, Message, NodeId, PersistBatchNumber, PersistReceipt};

/// A message that may be sent only once its persist batch is durable, as proved by the receipt of that batch or a later
/// one.
///
/// Batches become durable in the order of their numbers, so receipts are cumulative: on each receipt, try to open all
/// waiting messages.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[must_use = "this message must be sent once its write is durable"]
pub struct MessageAwaitingPersist {
    group: GroupId,
    number: PersistBatchNumber,
    to: NodeId,
    message: Message,
}

impl MessageAwaitingPersist {
    pub(crate) const fn new(group: GroupId, number: PersistBatchNumber, to: NodeId, message: Message) -> Self {
        Self { group, number, to, message }
    }

    /// The number of the batch that must be durable before the message is sent.
    #[must_use]
    pub const fn number(&self) -> PersistBatchNumber {
        self.number
    }

    pub(crate) const fn receiver(&self) -> NodeId {
        self.to
    }

    pub(crate) const fn message(&self) -> &Message {
        &self.message
    }

    /// Releases the message for sending, and returns it with its recipient.
    ///
    /// # Errors
    ///
    /// Gives the sealed message back when the receipt is of an earlier batch or of another group.
    pub fn open(self, receipt: &PersistReceipt) -> Result<(NodeId, Message), Self> {
        if receipt.group() == self.group && self.number <= receipt.number() {
            return Ok((self.to, self.message));
        }
        Err(self)
    }
}

#[cfg(test)]
mod tests;
