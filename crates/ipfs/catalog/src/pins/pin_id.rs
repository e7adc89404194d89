//! The ids of gradual pins, and cursors into the pin listing.

use core::fmt;

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;
use serde::{Deserialize, Serialize};

/// A gradual pin, identified by the command that opened it.
///
/// The log never repeats an id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PinId {
    /// The entry with the opening command.
    pub opened: LogIndex,
    /// The position of the command in the entry, counted from 0.
    pub number: u32,
}

impl PinId {
    /// A pin's timestamp in nanoseconds since 1970, derived from its time in `milliseconds`. The id supplies the last
    /// digits, so that two pins seldom have the same timestamp. Pins without a time begin in 1970, with a millisecond
    /// per log entry.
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
    /// After this gradual pin.
    Gradual(PinId),
    /// After all gradual pins, and after the immediate pins of this root.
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
