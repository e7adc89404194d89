//! Blobs within a `StateLogic`.

use blockraft_raft_blocks::{AttachedBlock, State, StateLogic, Transaction};

use crate::command::{BlobCommand, BlobReply};
use crate::editor::BlobEditor;
use crate::error::BlobRefusal;
use crate::info::{BlobInfo, UploadId};
use crate::options::Condition;
use crate::records::{NameRecord, Record, blobs_from};

/// A [`StateLogic`] with blobs beside its own keys. It embeds [`BlobCommand`] as one variant of its command.
///
/// Its scans see the library's keys too, which begin with `b"\xff\xffblobs/"`. It must not change them.
///
/// # Example
///
/// ```
/// use blockraft_blobs::{BlobCommand, BlobLogic, BlobRefusal, BlobReply, BlobTransaction, Condition, UploadId};
/// use blockraft_raft_blocks::{AttachedBlock, StateLogic, Transaction};
///
/// struct Releases;
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// enum Command {
///     Blobs(BlobCommand),
///     Publish { name: String, upload: UploadId },
/// }
///
/// enum Reply {
///     Blobs(BlobReply),
///     Published(Result<(), BlobRefusal>),
/// }
///
/// impl StateLogic for Releases {
///     type Command = Command;
///     type Reply = Reply;
///
///     fn apply(transaction: &mut Transaction<'_>, command: Command, blocks: Vec<AttachedBlock>) -> Reply {
///         match command {
///             Command::Blobs(command) => Reply::Blobs(command.apply(transaction, blocks)),
///             Command::Publish { name, upload } => {
///                 let linked = transaction.link_blob(&name, &upload, Condition::IfAbsent);
///                 Reply::Published(linked.map(|_| transaction.insert("latest", name)))
///             }
///         }
///     }
/// }
///
/// impl BlobLogic for Releases {
///     fn blob_command(command: BlobCommand) -> Command {
///         Command::Blobs(command)
///     }
///
///     fn blob_reply(reply: Reply) -> Option<BlobReply> {
///         if let Reply::Blobs(reply) = reply { Some(reply) } else { None }
///     }
/// }
/// ```
pub trait BlobLogic: StateLogic {
    /// Wraps `command`, so that [`StateLogic::apply`] passes it to [`BlobCommand::apply`].
    fn blob_command(command: BlobCommand) -> Self::Command;

    /// Unwraps the reply to such a command.
    fn blob_reply(reply: Self::Reply) -> Option<BlobReply>;
}

/// The [`BlobLogic`] that has only blobs.
///
/// Its command is [`BlobCommand`] itself. If you expect to add commands later, start with an enum of your own instead.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::exhaustive_structs, reason = "only the type is used")]
pub struct PlainBlobs;

impl StateLogic for PlainBlobs {
    type Command = BlobCommand;
    type Reply = BlobReply;

    fn apply(transaction: &mut Transaction<'_>, command: BlobCommand, blocks: Vec<AttachedBlock>) -> BlobReply {
        command.apply(transaction, blocks)
    }
}

impl BlobLogic for PlainBlobs {
    fn blob_command(command: BlobCommand) -> BlobCommand {
        command
    }

    fn blob_reply(reply: BlobReply) -> Option<BlobReply> {
        Some(reply)
    }
}

/// Reads blobs in a [`State`] or a [`Transaction`]. A blob whose record is [damaged](BlobRefusal::Damaged) is left out.
pub trait BlobState {
    /// The blob with this name.
    fn blob(&self, name: &str) -> Option<BlobInfo>;

    /// The blobs whose names begin with `prefix`, sorted by name. It reads only about as many as you take.
    fn blobs(&self, prefix: &str) -> impl Iterator<Item = BlobInfo>;
}

impl BlobState for State<'_> {
    fn blob(&self, name: &str) -> Option<BlobInfo> {
        Some(NameRecord::load(self, name).ok()??.header.named(name))
    }

    fn blobs(&self, prefix: &str) -> impl Iterator<Item = BlobInfo> {
        blobs_from(self, prefix.to_owned(), "").flatten()
    }
}

/// Changes blobs in the same atomic step as your own keys. A refused call changes nothing, and each call frees at most about 256
/// chunks itself.
pub trait BlobTransaction {
    /// Gives a name to an upload, which may have any number of them. The blob has no metadata, and its time is the end of the upload.
    ///
    /// # Errors
    /// The name is invalid, the condition doesn't hold, or the upload has expired.
    fn link_blob(&mut self, name: &str, upload: &UploadId, condition: Condition) -> Result<BlobInfo, BlobRefusal>;

    /// As [`Blobs::delete`](crate::Blobs::delete).
    ///
    /// # Errors
    /// The blob doesn't exist, or the condition doesn't hold.
    fn delete_blob(&mut self, name: &str, condition: Condition) -> Result<(), BlobRefusal>;

    /// As [`Blobs::copy`](crate::Blobs::copy), but the copy keeps the time of the original.
    ///
    /// # Errors
    /// `from` doesn't exist, `to` is invalid, or the condition doesn't hold for `to`.
    fn copy_blob(&mut self, from: &str, to: &str, condition: Condition) -> Result<BlobInfo, BlobRefusal>;

    /// As [`Blobs::rename`](crate::Blobs::rename).
    ///
    /// # Errors
    /// As [`copy_blob`](Self::copy_blob).
    fn rename_blob(&mut self, from: &str, to: &str, condition: Condition) -> Result<BlobInfo, BlobRefusal>;
}

impl BlobTransaction for Transaction<'_> {
    fn link_blob(&mut self, name: &str, upload: &UploadId, condition: Condition) -> Result<BlobInfo, BlobRefusal> {
        Ok(BlobEditor::run(self, |editor| editor.link(name, *upload, condition))?.named(name))
    }

    fn delete_blob(&mut self, name: &str, condition: Condition) -> Result<(), BlobRefusal> {
        BlobEditor::run(self, |editor| editor.delete(name, condition))
    }

    fn copy_blob(&mut self, from: &str, to: &str, condition: Condition) -> Result<BlobInfo, BlobRefusal> {
        Ok(BlobEditor::run(self, |editor| editor.copy(from, to, condition, None))?.named(to))
    }

    fn rename_blob(&mut self, from: &str, to: &str, condition: Condition) -> Result<BlobInfo, BlobRefusal> {
        Ok(BlobEditor::run(self, |editor| editor.rename(from, to, condition))?.named(to))
    }
}
