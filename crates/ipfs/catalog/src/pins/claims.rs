//! Tracks whether a pending pin replacement is still allowed to release the pin that it replaces.

use serde::{Deserialize, Serialize};

use crate::pins::pin_id::PinId;

/// Records which replacement pins may still release this pin. Requesting the pin again cancels all earlier pending
/// replacements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PinReplacementClaims {
    /// The log position of the last repeated request for this pin. Replacement pins created before it may not release
    /// the pin.
    pub(crate) cancelled: Option<PinId>,
    /// An exception to `cancelled`: an older pin that a later request has made this pin's replacement again.
    pub(crate) renewed: Option<PinId>,
}

impl PinReplacementClaims {
    pub(crate) fn allow(self, successor: PinId) -> bool {
        self.cancelled < Some(successor) || self.renewed == Some(successor)
    }
}
