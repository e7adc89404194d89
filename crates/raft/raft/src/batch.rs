//! The body of a log entry: a batch of commands that one member accepted at the same time.

use core::time::Duration;
use std::io;

use blockraft_types::{BootNonce, Entry, EntryKind, LogIndex, NodeId, SessionSequenceNumber};
use bytes::Bytes;

use crate::admission::kinds::CommandKind;
use crate::error::{Error, ErrorKind};
use crate::external::command::OriginalCommand;

/// The id of a batch, which is the same in every retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchId {
    pub(crate) node: NodeId,
    /// Identifies the process that proposed the batch, whose callers wait for the replies.
    pub(crate) boot: BootNonce,
    pub(crate) sequence: SessionSequenceNumber,
}

/// The header that precedes the commands of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchHeader {
    pub(crate) id: BatchId,
    /// The retention horizon for request ids: a log index that the proposer had already applied one retention period
    /// ago.
    ///
    /// `None` in format 1, the only one that release 0.7.0 reads. Proposers write format 2 from protocol 2 on.
    pub(crate) horizon: Option<LogIndex>,
}

impl BatchHeader {
    fn take_from(body: &[u8]) -> Option<(Self, &[u8])> {
        let ((format, node, boot, sequence), rest) = postcard::take_from_bytes(body).ok()?;
        let (horizon, rest) = match format {
            FORMAT_1 => (None, rest),
            FORMAT_2 => postcard::take_from_bytes(rest).map(|(horizon, rest)| (Some(horizon), rest)).ok()?,
            _ => return None,
        };
        Some((Self { id: BatchId { node, boot, sequence }, horizon }, rest))
    }
}

/// Encodes a batch: the format, the id and the optional horizon with postcard, then each command with a four-byte
/// length prefix.
pub(crate) fn encode<'a>(
    BatchHeader { id, horizon }: BatchHeader,
    commands: impl Iterator<Item = &'a [u8]> + Clone,
) -> Bytes {
    let max_bytes = HEADER_BYTES_MAX + commands.clone().map(|command| 4 + command.len()).sum::<usize>();
    let mut body = Vec::with_capacity(max_bytes);
    let written = match horizon {
        None => postcard::to_extend(&(FORMAT_1, id.node, id.boot, id.sequence), &mut body),
        Some(horizon) => postcard::to_extend(&(FORMAT_2, id.node, id.boot, id.sequence, horizon), &mut body),
    };
    written.expect("integers can always be encoded");
    for command in commands {
        body.extend_from_slice(&(command.len() as u32).to_le_bytes());
        body.extend_from_slice(command);
    }
    body.into()
}

/// Decodes a batch into its header and an iterator over its encoded commands.
pub(crate) fn decode(body: &[u8]) -> io::Result<(BatchHeader, impl Iterator<Item = io::Result<&[u8]>> + Clone)> {
    let unknown = || io::Error::other("the entry has an unknown format: upgrade this member");
    let (header, mut rest) = BatchHeader::take_from(body).ok_or_else(unknown)?;
    let commands = core::iter::from_fn(move || {
        let bytes = Some(core::mem::take(&mut rest)).filter(|bytes| !bytes.is_empty())?;
        let split =
            |(length, bytes): (&[u8; 4], _)| <[u8]>::split_at_checked(bytes, u32::from_le_bytes(*length) as usize);
        let Some((command, later)) = bytes.split_first_chunk().and_then(split) else { return Some(Err(unknown())) };
        rest = later;
        Some(Ok(command))
    });
    Ok((header, commands))
}

/// Encodes a marker: the log entry at which all members freeze their state for `compare_replicas`. It is an empty batch
/// with sequence number zero, which no member executes.
pub(crate) fn marker(requester: NodeId, token: u64) -> Bytes {
    let id = BatchId { node: requester, boot: BootNonce(token), sequence: SessionSequenceNumber(0) };
    encode(BatchHeader { id, horizon: None }, core::iter::empty())
}

/// Returns the requesting member and the comparison's token, if `entry` is a marker for `compare_replicas`.
pub(crate) fn as_marker(entry: &Entry) -> Option<(NodeId, u64)> {
    let is_short = entry.body.len() <= HEADER_BYTES_MAX && entry.head.kind == EntryKind::Command;
    let (BatchHeader { id, .. }, _) = is_short.then(|| decode(&entry.body))?.ok()?;
    (id.sequence == SessionSequenceNumber(0)).then_some((id.node, id.boot.0))
}

/// The encoded commands of one `append_entry` or `append_entries` call. They always go into the same batch.
///
/// The write queue reads every call several times, and a write's futures contain it. So the struct is small, and the
/// usual call with a single command has no allocation other than `bytes`.
pub(crate) struct EncodedCallCommands {
    /// [`PREFIX_BYTES_MAX`] bytes reserved for a batch header, followed by the encoded commands.
    pub(crate) bytes: Vec<u8>,
    /// The `CommandKind` of the call's first command, for admission control.
    pub(crate) kind: CommandKind,
    /// The version that the group must have reached before the commands are proposed.
    pub(crate) version: u32,
    pub(crate) adds_blocks: bool,
    extras: Option<Box<CallExtras>>,
}

/// The parts of [`EncodedCallCommands`] that most calls don't need.
#[derive(Default)]
pub(crate) struct CallExtras {
    /// Takes over the call's buffer once `share_as_batch` has turned it into a batch.
    shared: Option<Bytes>,
    /// The offset in the call's buffer at which each command after the first begins.
    pub(crate) splits: Vec<usize>,
    /// Unencoded copies of commands, with their positions in the call. This member applies a copy instead of decoding
    /// the command again.
    pub(crate) originals: Vec<(usize, OriginalCommand)>,
    /// The kinds of the call's commands after the first.
    pub(crate) later_kinds: Vec<CommandKind>,
    /// How long the caller keeps waiting after the request timeout, if the commands may already have been appended to a
    /// log.
    pub(crate) extra_wait: Duration,
}

impl EncodedCallCommands {
    /// Creates an empty buffer. The caller must append the first command to `bytes`.
    pub(crate) fn new() -> Self {
        let mut bytes = Vec::with_capacity(PREFIX_BYTES_MAX + 64);
        bytes.resize(PREFIX_BYTES_MAX, 0);
        Self { bytes, kind: 0, version: 0, adds_blocks: false, extras: None }
    }

    /// Returns the call's extras, and allocates them at the first use.
    pub(crate) fn extras_mut(&mut self) -> &mut CallExtras {
        self.extras.get_or_insert_default()
    }

    /// See [`CallExtras::splits`].
    pub(crate) fn splits(&self) -> &[usize] {
        self.extras.as_ref().map(|extras| extras.splits.as_slice()).unwrap_or_default()
    }

    /// See [`CallExtras::extra_wait`].
    pub(crate) fn extra_wait(&self) -> Duration {
        self.extras.as_ref().map_or(Duration::ZERO, |extras| extras.extra_wait)
    }

    /// Removes and returns [`CallExtras::originals`].
    pub(crate) fn take_originals(&mut self) -> Vec<(usize, OriginalCommand)> {
        self.extras.as_mut().map(|extras| core::mem::take(&mut extras.originals)).unwrap_or_default()
    }

    /// Returns the kind of each command, in order.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = CommandKind> {
        let later = self.extras.as_ref().map(|extras| extras.later_kinds.as_slice()).unwrap_or_default();
        core::iter::once(self.kind).chain(later.iter().copied())
    }

    /// Returns the same bytes as [`encode`] for this call alone, without copying the command.
    ///
    /// `None` if the call has several commands, if an earlier batch shares its bytes, or if the entry would keep much unused
    /// memory.
    pub(crate) fn share_as_batch(&mut self, header: BatchHeader) -> Option<Bytes> {
        let is_compact = self.bytes.capacity() - self.bytes.len() <= self.bytes.len() / 8;
        if !self.splits().is_empty() || self.shared().is_some() || !is_compact {
            return None;
        }
        let header = encode(header, core::iter::empty());
        let length = self.size() as u32;
        let start = HEADER_BYTES_MAX.checked_sub(header.len())?;
        self.bytes.get_mut(start..HEADER_BYTES_MAX)?.copy_from_slice(&header);
        self.bytes.get_mut(HEADER_BYTES_MAX..PREFIX_BYTES_MAX)?.copy_from_slice(&length.to_le_bytes());
        let bytes = Bytes::from(core::mem::take(&mut self.bytes));
        Some(self.extras_mut().shared.insert(bytes).slice(start..))
    }

    pub(crate) fn commands(&self) -> impl Iterator<Item = &[u8]> + Clone {
        let splits = self.splits().iter().copied();
        let bytes = self.buffer();
        let ranges = [PREFIX_BYTES_MAX].into_iter().chain(splits.clone()).zip(splits.chain([bytes.len()]));
        ranges.filter_map(|(start, end)| bytes.get(start..end))
    }

    /// Returns the size of the commands in bytes, as limited by [`COMMAND_BYTES_MAX`].
    pub(crate) fn size(&self) -> usize {
        self.buffer().len() - PREFIX_BYTES_MAX + 4 * self.splits().len()
    }

    /// The prefix and the encoded commands, whether or not a batch shares them.
    fn buffer(&self) -> &[u8] {
        self.shared().unwrap_or(&self.bytes)
    }

    fn shared(&self) -> Option<&[u8]> {
        self.extras.as_ref()?.shared.as_deref()
    }
}

/// The maximum size of an encoded command: a little less than 4 MiB, so that its log entry fits into a network frame.
pub const COMMAND_BYTES_MAX: usize = (4 << 20) - 64;

/// The error for a command of at least `bytes` bytes, which exceeds [`COMMAND_BYTES_MAX`].
#[must_use]
pub fn command_too_large(bytes: usize) -> Error {
    ErrorKind::TooLarge
        .saying(format_args!("the command has {bytes} bytes, and the limit is {COMMAND_BYTES_MAX}: split it"))
}

const FORMAT_1: u8 = 1;
const FORMAT_2: u8 = 2;
const HEADER_BYTES_MAX: usize = 41;

/// The maximum size of the bytes before the first command of a batch: the header, and the command's length.
const PREFIX_BYTES_MAX: usize = HEADER_BYTES_MAX + 4;

const _: () = assert!(PREFIX_BYTES_MAX + COMMAND_BYTES_MAX <= 4 << 20);

#[cfg(test)]
mod tests {
    use super::{
        BatchHeader, BatchId, BootNonce, EncodedCallCommands, LogIndex, NodeId, SessionSequenceNumber, encode,
    };

    #[test]
    fn a_single_command_shares_its_memory_with_its_first_batch_only() {
        for (number, horizon) in [(1, None), (u64::MAX, None), (u64::MAX, Some(LogIndex(u64::MAX)))] {
            let id = BatchId { node: NodeId(number), boot: BootNonce(number), sequence: SessionSequenceNumber(number) };
            let header = BatchHeader { id, horizon };
            let command = [7; 1_000];
            let mut call = EncodedCallCommands::new();
            call.bytes.extend_from_slice(&command);
            let end = call.bytes.as_ptr_range().end;
            let batch = call.share_as_batch(header).unwrap();
            assert_eq!(batch, encode(header, [command.as_slice()].into_iter()));
            assert_eq!(batch.as_ptr_range().end, end);
            assert_eq!(
                call.share_as_batch(BatchHeader { id: BatchId { sequence: SessionSequenceNumber(2), ..id }, horizon }),
                None
            );
            assert_eq!((call.size(), encode(header, call.commands())), (command.len(), batch));
        }
    }

    #[test]
    fn several_commands_and_oversized_buffers_are_not_shared() {
        let id = BatchId { node: NodeId(1), boot: BootNonce(1), sequence: SessionSequenceNumber(1) };
        let header = BatchHeader { id, horizon: None };
        let [mut several, mut oversized] = [EncodedCallCommands::new(), EncodedCallCommands::new()];
        several.bytes.extend_from_slice(&[7; 1_000]);
        several.extras_mut().splits.push(500);
        oversized.bytes.reserve(2_000);
        oversized.bytes.extend_from_slice(&[7; 1_000]);
        assert_eq!((several.share_as_batch(header), oversized.share_as_batch(header)), (None, None));
    }
}
