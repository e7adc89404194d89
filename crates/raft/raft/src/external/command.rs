//! The command types that a member passes to its block store.

use core::any::Any;

use bytes::Bytes;

/// A copy of a command, which its member applies instead of decoding and verifying the command again.
pub type OriginalCommand = Box<dyn Any + Send>;

/// A committed command.
#[derive(Debug)]
#[non_exhaustive]
pub struct EncodedCommand {
    /// The encoding, which shares the memory of its log entry.
    pub bytes: Bytes,
    /// The result of [`ExternalCommands::original`](crate::ExternalCommands::original), if this member proposed the
    /// command.
    pub original: Option<OriginalCommand>,
}

impl From<Bytes> for EncodedCommand {
    fn from(bytes: Bytes) -> Self {
        Self { bytes, original: None }
    }
}
