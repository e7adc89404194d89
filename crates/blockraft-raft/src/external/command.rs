//! What a member and a store say to each other about commands.

use core::any::Any;

use bytes::Bytes;

/// What the members must offer before a command enters the log. The default asks for nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Requirements {
    /// Whether the command adds a block. It is then refused while a voter's store is full or may be unmounted.
    pub adds_blocks: bool,
    /// The minor version of the first blockraft release that reads the command, such as 7 for 0.7. Unless it is 0, all members
    /// must be up, with that release or a later one.
    pub since_release: u16,
}

impl Requirements {
    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            adds_blocks: self.adds_blocks || other.adds_blocks,
            since_release: self.since_release.max(other.since_release),
        }
    }
}

/// A copy of a command, which its member applies instead of decoding and verifying the command again.
pub type OriginalCommand = Box<dyn Any + Send>;

/// A committed command.
#[derive(Debug)]
#[non_exhaustive]
pub struct EncodedCommand {
    /// The encoding, which shares the memory of its log entry.
    pub bytes: Bytes,
    /// The result of [`ExternalCommands::original`](crate::ExternalCommands::original), if this member took the command.
    pub original: Option<OriginalCommand>,
}

impl From<Bytes> for EncodedCommand {
    fn from(bytes: Bytes) -> Self {
        Self { bytes, original: None }
    }
}
