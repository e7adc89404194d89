//! The position of a command in the log, as one number.

use blockraft_types::LogIndex;
use serde::{Deserialize, Serialize};

/// The position of a command in the log. Later commands have greater positions. Packs and checkpoints use these
/// positions as their ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CommandPosition(pub u64);

impl CommandPosition {
    /// The position before all commands.
    pub const ZERO: Self = Self(0);

    /// The position of command `number`, counted from 0, in the entry at `index`.
    #[must_use]
    pub const fn of(index: LogIndex, number: u32) -> Self {
        Self(index.0 << NUMBER_BITS | number as u64)
    }

    /// The greatest command position in the entry at `index`.
    #[must_use]
    pub const fn end_of(index: LogIndex) -> Self {
        Self::of(index, (1 << NUMBER_BITS) - 1)
    }

    /// The index of the log entry that contains the command.
    #[must_use]
    pub const fn index(self) -> LogIndex {
        LogIndex(self.0 >> NUMBER_BITS)
    }
}

/// The number of low bits that store the command's number within its entry: enough for the 4,096 commands of a batch.
const NUMBER_BITS: u32 = 12;
