//! The owner of a [`PinSet`], which determines the pins that the set sees and on whose behalf it writes.

use blockraft_catalog::{CommandAuthor, DagOutcome, Owner, RequestCommand};
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::{Position, RequestId};

use crate::pins::pin_info::PinInfo;
use crate::pins::pin_set::PinSet;

impl PinSet {
    /// Restricts the set to one owner: it lists, sets and removes only that owner's pins, within the owner's rights and
    /// quota.
    ///
    /// The methods that only fill, fetch or watch a pin don't check its owner, so check an untrusted id with
    /// [`get`](Self::get) first.
    #[must_use]
    pub fn of_owner(self, owner: Owner) -> Self {
        Self { owner: Some(owner), ..self }
    }

    /// The owner; `None` for the set of all pins.
    #[must_use]
    pub const fn owner(&self) -> Option<&Owner> {
        self.owner.as_ref()
    }

    /// Lets new pins expire at this time, in milliseconds since 1970. An existing pin keeps its expiry if that is
    /// later.
    #[must_use]
    pub fn expiring(self, expires: Option<u64>) -> Self {
        Self { expires, ..self }
    }

    /// Sets the creation time of new pins, in milliseconds since 1970. Meant for pins that are migrated from another
    /// system.
    #[must_use]
    pub fn dated(self, time: Option<u64>) -> Self {
        Self { time, ..self }
    }

    pub(crate) fn sees(&self, pin: &PinInfo) -> bool {
        self.owner.is_none() || self.owns(pin)
    }

    /// Whether the pin has the same owner as this set, or neither has an owner.
    pub(crate) fn owns(&self, pin: &PinInfo) -> bool {
        self.owner == pin.owner
    }

    /// Executes a command exactly once, on behalf of this set's owner.
    pub(crate) async fn request(
        &self,
        request_id: Option<RequestId>,
        command: RequestCommand,
    ) -> Result<(DagOutcome, Position), WriteError> {
        Box::pin(self.node.request_by(self.author(), request_id, command)).await
    }

    pub(crate) fn authored(&self, command: RequestCommand) -> RequestCommand {
        command.by(self.author())
    }

    fn author(&self) -> CommandAuthor {
        let mut author =
            CommandAuthor::new(self.owner.clone(), self.time.unwrap_or_else(|| self.node.cluster_time().now()));
        author.expires = self.expires;
        author
    }
}
