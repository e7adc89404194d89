//! The identifiers of gradual pins.

use core::fmt;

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
