//! The body of a log entry: commands that one member took at the same time.

use std::io;

use blockraft_types::{BootNonce, Entry, EntryKind, NodeId, Sequence};
use bytes::Bytes;

use crate::external::command::OriginalCommand;

/// The name of a batch, which is the same in every repetition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchId {
    pub(crate) node: NodeId,
    /// The process whose callers wait for the replies.
    pub(crate) boot: BootNonce,
    pub(crate) sequence: Sequence,
}

/// Writes the version and the id in postcard's encoding, then each command after four bytes of length.
pub(crate) fn encode<'a>(id: BatchId, commands: impl Iterator<Item = &'a [u8]> + Clone) -> Bytes {
    let room = HEADER_BYTES_MAX + commands.clone().map(|command| 4 + command.len()).sum::<usize>();
    let header = (VERSION, id.node, id.boot, id.sequence);
    let mut body = postcard::to_extend(&header, Vec::with_capacity(room)).expect("numbers have an encoding");
    for command in commands {
        body.extend_from_slice(&(command.len() as u32).to_le_bytes());
        body.extend_from_slice(command);
    }
    body.into()
}

/// Reads the id and the commands.
pub(crate) fn decode(body: &[u8]) -> io::Result<(BatchId, impl Iterator<Item = io::Result<&[u8]>>)> {
    let unknown = || io::Error::other("the entry has an unknown format: upgrade this member");
    let Ok(((VERSION, node, boot, sequence), mut rest)) = postcard::take_from_bytes(body) else {
        return Err(unknown());
    };
    let commands = core::iter::from_fn(move || {
        let bytes = Some(core::mem::take(&mut rest)).filter(|bytes| !bytes.is_empty())?;
        let split =
            |(length, bytes): (&[u8; 4], _)| <[u8]>::split_at_checked(bytes, u32::from_le_bytes(*length) as usize);
        let Some((command, later)) = bytes.split_first_chunk().and_then(split) else { return Some(Err(unknown())) };
        rest = later;
        Some(Ok(command))
    });
    Ok((BatchId { node, boot, sequence }, commands))
}

/// The entry at which members freeze their states for a comparison. No member executes a batch with the number zero, so
/// releases that don't know markers skip it.
pub(crate) fn marker(asker: NodeId, token: u64) -> Bytes {
    encode(BatchId { node: asker, boot: BootNonce(token), sequence: Sequence(0) }, core::iter::empty())
}

/// The asker and the token, if `entry` is a marker.
pub(crate) fn as_marker(entry: &Entry) -> Option<(NodeId, u64)> {
    let is_short = entry.body.len() <= HEADER_BYTES_MAX && entry.head.kind == EntryKind::Command;
    let (id, _) = is_short.then(|| decode(&entry.body))?.ok()?;
    (id.sequence == Sequence(0)).then_some((id.node, id.boot.0))
}

/// The encoded commands of one call, which always share a batch.
#[derive(Default)]
pub(crate) struct Call {
    pub(crate) bytes: Vec<u8>,
    /// Where each command but the first begins.
    pub(crate) splits: Vec<usize>,
    /// The commands that the application wants back, by their places in the call.
    pub(crate) originals: Vec<(usize, OriginalCommand)>,
    pub(crate) adds_blocks: bool,
}

impl Call {
    pub(crate) fn commands(&self) -> impl Iterator<Item = &[u8]> + Clone {
        let splits = self.splits.iter().copied();
        let ranges = [0].into_iter().chain(splits.clone()).zip(splits.chain([self.bytes.len()]));
        ranges.filter_map(|(start, end)| self.bytes.get(start..end))
    }

    /// What counts against [`COMMAND_BYTES_MAX`].
    pub(crate) const fn size(&self) -> usize {
        self.bytes.len() + 4 * self.splits.len()
    }
}

/// The most bytes of an encoded command: a little less than 4 MiB, so that its entry fits a frame.
pub const COMMAND_BYTES_MAX: usize = (4 << 20) - 64;

const VERSION: u8 = 1;
const HEADER_BYTES_MAX: usize = 31;
