//! The ids of gradual pins, and cursors into the pin listing.

use core::fmt;

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;
use serde::{Deserialize, Serialize};

/// The id of a gradual pin: the log position of the command that created it.
///
/// Ids are never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PinId {
    /// The index of the log entry whose command created the pin.
    pub opened: LogIndex,
    /// The index, from 0, of the command that created the pin within its log entry.
    pub number: u32,
}

impl PinId {
    /// Derives a pin's timestamp in nanoseconds since 1970 from its creation time in `milliseconds`. The id supplies
    /// the sub-millisecond digits, so that two pins seldom have the same timestamp. A pin without a creation time uses
    /// its log index as the milliseconds.
    #[must_use]
    pub fn moment(self, milliseconds: Option<u64>) -> u64 {
        let entry = self.opened.0;
        let number = u64::from(self.number);
        let rest = if milliseconds.is_some() { entry % 1_000 * 1_000 + number % 1_000 } else { number % 1_000_000 };
        milliseconds.unwrap_or(entry).saturating_mul(1_000_000).saturating_add(rest)
    }
}

/// A position in the listing of all pins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PinCursor {
    /// The listing continues after this gradual pin.
    Gradual(PinId),
    /// The listing has passed all gradual pins, and continues after the immediate pins of this root, or with the first
    /// immediate pin for `None`.
    Immediate(Option<Multihash>),
}

impl fmt::Display for PinId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.opened, self.number)
    }
}

impl fmt::Debug for PinId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pin {self}")
    }
}
