//! An update to an existing pin.

use serde::{Deserialize, Serialize};

use crate::owners::owner::Owner;
use crate::pins::label::Label;
use crate::pins::notes::Notes;
use crate::pins::pin::PinMode;
use crate::pins::pin_id::PinId;
use crate::pins::pin_root::PinRoot;

/// Selects pins for [`UpdatePin`](crate::RequestCommand::UpdatePin), and gives their new values. A new value of `None`
/// leaves that attribute unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PinUpdate {
    /// The current owner of the pins to update.
    pub owner: Option<Owner>,
    /// The root. Pins whose root [matches](PinRoot::matches) are selected.
    pub root: PinRoot,
    /// Whether the pin is direct or recursive.
    pub mode: PinMode,
    /// The name of the pins to update; may be empty.
    pub name: Label,
    /// Restricts the selection to the pin with this id.
    pub id: Option<PinId>,
    /// The pin's new expiry time in milliseconds since 1970. `Some(None)` removes the expiry, and `None` leaves it
    /// unchanged.
    pub expires: Option<Option<u64>>,
    /// The new metadata. The pin keeps its own [`PIN_REQUEST_NOTE`](crate::PIN_REQUEST_NOTE).
    pub meta: Option<Notes>,
    /// The pins' new owner, or `Some(None)` to remove the owner. May be set only in a command that isn't issued on
    /// behalf of an owner.
    pub new_owner: Option<Option<Owner>>,
}

impl PinUpdate {
    /// Creates an update that selects pins but sets no new values yet.
    #[must_use]
    pub const fn new(owner: Option<Owner>, root: PinRoot, mode: PinMode, name: Label) -> Self {
        Self { owner, root, mode, name, id: None, expires: None, meta: None, new_owner: None }
    }
}
