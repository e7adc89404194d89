//! The owner of a [`PinSet`]: the pins that the set sees, and the author of its commands.

use blockraft_catalog::{CommandAuthor, DagOutcome, Owner, RequestCommand};
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::{Position, RequestId};

use crate::pins::pin_info::PinInfo;
use crate::pins::pin_set::PinSet;

impl PinSet {
    /// Lists, sets and removes only pins of this owner, within its rights and its quota.
    ///
    /// The methods that only fill, fetch or watch a pin take any id: check an id from outside with [`get`](Self::get).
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

    /// Dates new pins at this time, in milliseconds since 1970, for pins that come from another system.
    #[must_use]
    pub fn dated(self, time: Option<u64>) -> Self {
        Self { time, ..self }
    }

    pub(crate) fn sees(&self, pin: &PinInfo) -> bool {
        self.owner.is_none() || self.owns(pin)
    }

    /// Whether a request may rely on the pin.
    pub(crate) fn owns(&self, pin: &PinInfo) -> bool {
        self.owner == pin.owner
    }

    /// Carries out a command once, with its author.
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
