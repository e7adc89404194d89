//! The command types that a member passes to its block store.

use core::any::Any;

use bytes::Bytes;

/// An unencoded copy of a command. The proposing member applies it instead of decoding and verifying the command again.
pub type OriginalCommand = Box<dyn Any + Send>;

/// A committed command in its encoded form, as the member passes it to its block store.
#[derive(Debug)]
#[non_exhaustive]
pub struct EncodedCommand {
    /// The encoded command, which shares memory with its log entry.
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
