//! Tracks which pending replacements may release a pin.

use serde::{Deserialize, Serialize};

use crate::pins::pin_id::PinId;

/// A request for an existing pin cancels the claims of all earlier replacements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PinReplacementClaims {
    /// The log position of the last such request.
    pub(crate) cancelled: Option<PinId>,
    /// A pin from before that request, which a later request has made the successor.
    pub(crate) renewed: Option<PinId>,
}

impl PinReplacementClaims {
    pub(crate) fn allow(self, successor: PinId) -> bool {
        self.cancelled < Some(successor) || self.renewed == Some(successor)
    }
}
