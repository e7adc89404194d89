//! A batch of commands as the body of a log entry.
//!
//! ```text
//!  +---------+----------+----------------------+---------------+
//!  | version | commands | commands             | inline bodies |
//!  | u8      | varint   | postcard, one by one | raw           |
//!  +---------+----------+----------------------+---------------+
//! ```
//!
//! Each command is preceded by its request id. Batches are written in the newest version, and stored logs may contain
//! any earlier one. Version 1 has no request ids; later versions only add commands. The version has no effect on how a
//! command is applied.
//!
//! Two kinds of limits exist. [`BatchLimits`] apply when building a batch and can be configured; the constants in this
//! file are part of the format and apply when decoding. A member with lower limits must still apply every batch that
//! the cluster committed.

use core::convert::Infallible;

use blockraft_blocks::Multihash;
use blockraft_blocks::limits::BLOCK_BYTES_MAX;
use blockraft_types::{ImportId, LogIndex, RequestId};
use bytes::Bytes;
use postcard::{DeserializerError, UnexpectedEnd};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::commands::command::Command;
use crate::commands::dag_command::{AnyCommand, DagCommand, Request};
use crate::commands::request_command::RequestCommand;
use crate::dag::links::{DagLinks, TooManyLinksError};
use crate::dag::node_id::DagNodeId;
use crate::pins::pin::PinMode;
use crate::tiering::command::{TieringChange, TieringCommand};

/// The limits for building batches.
///
/// A value above the limit of the format has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchLimits {
    /// The maximum number of commands in a batch.
    pub commands_max: usize,
    /// The maximum number of bytes of a block that is inlined in the log.
    pub inline_bytes_max: usize,
    /// The maximum number of bytes of an encoded batch. A batch of one command may exceed this limit.
    pub batch_bytes_max: usize,
}

/// Collects commands for one entry.
///
/// # Examples
/// ```
/// use blockraft_blocks::{HashCode, Multihash};
/// use blockraft_catalog::batch::{self, BatchBuilder, BatchLimits};
/// use blockraft_catalog::Command;
///
/// let mut builder = BatchBuilder::new(BatchLimits::default());
/// let delete = Command::Delete { multihash: Multihash::of(HashCode::Blake3, b"a block") };
/// builder.push(delete.clone())?;
/// assert_eq!(batch::decode(&builder.finish())?, [delete.into()]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    limits: BatchLimits,
    commands: usize,
    walks: usize,
    /// The encoded request ids and commands.
    heads: Vec<u8>,
    bodies: Vec<Bytes>,
    body_bytes: usize,
}

/// Why a command could not join a batch.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BatchPushError {
    /// The batch is full: finish it and begin another with this command.
    #[error("the command batch is full")]
    Full,
    /// The block is too large to be inlined in the log. Store it durably in the block store instead.
    #[error("a block of {bytes} bytes is too long for the log, which takes at most {bytes_max}")]
    InlineTooLong {
        /// The length of the rejected block, in bytes.
        bytes: usize,
        /// The maximum size of a block that is inlined in the log.
        bytes_max: usize,
    },
    /// The block exceeds the maximum block size of the batch format.
    #[error("a block of {length} bytes is over the format's limit of {BLOCK_BYTES_MAX}")]
    BlockTooLong {
        /// The block length that the put declares.
        length: u32,
    },
    /// The length in the command differs from the length of the inlined bytes.
    #[error("the put declares {length} bytes but contains {inline_bytes} bytes of inline data")]
    LengthMismatch {
        /// The block length that the put declares.
        length: u32,
        /// The length of the inlined bytes.
        inline_bytes: usize,
    },
}

/// Why bytes can't be decoded as a batch of commands.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeBatchError {
    /// The bytes are empty: even the version is missing.
    #[error("the encoded command batch is empty")]
    Empty,
    /// This release does not read the version of the batch.
    #[error("command batch version {found} is not supported; the newest supported version is {supported}")]
    Version {
        /// The version of the batch.
        found: u8,
        /// The newest version that this release reads.
        supported: u8,
    },
    /// The batch exceeds the format's size limit.
    #[error("a batch of {bytes} bytes is over the format's limit of {BATCH_BYTES_MAX}")]
    TooLong {
        /// The length of the encoded batch, in bytes.
        bytes: usize,
    },
    /// The command count in the batch's header can't be decoded.
    #[error("reading the number of commands")]
    Count {
        /// The error from the postcard deserializer.
        #[source]
        source: DeserializerError<UnexpectedEnd, Infallible>,
    },
    /// The batch has more commands than the format allows.
    #[error("{found} commands in one batch, at most {COMMANDS_MAX} are allowed")]
    TooMany {
        /// The number of commands that the batch's header declares.
        found: u32,
    },
    /// A command can't be read.
    #[error("reading command {number} of the batch")]
    Command {
        /// The index of the unreadable command in the batch, from 0.
        number: u32,
        /// The error from the postcard deserializer.
        #[source]
        source: DeserializerError<UnexpectedEnd, Infallible>,
    },
    /// The batch sets or removes too many recursive pins. Each of them walks the DAG below a root.
    #[error("more than {WALKS_MAX} recursive pins are added or removed in one batch")]
    TooManyWalks,
    /// A block has more links than can be recorded.
    #[error("command {number} of the batch has links that can't be recorded")]
    Links {
        /// The index of the offending command in the batch, from 0.
        number: u32,
        /// The reason.
        #[source]
        source: TooManyLinksError,
    },
    /// A put has a length above the limit for blocks, or for inlined blocks.
    #[error("command {number} of the batch declares a block of {length} bytes, which is over the limit")]
    Length {
        /// The index of the offending put in the batch, from 0.
        number: u32,
        /// The block length that the put declares.
        length: u32,
    },
    /// The bytes end before the last inlined block does, or continue after its end.
    #[error("the commands declare {named} bytes of inline blocks, but the batch contains {found} bytes")]
    Bodies {
        /// The total length of the inlined blocks, according to the commands.
        named: u64,
        /// The number of bytes that actually follow the commands in the batch.
        found: u64,
    },
}

impl Default for BatchLimits {
    /// Returns the default limits: 4,096 commands and 1 MiB per batch, and 4 KiB per inlined block.
    fn default() -> Self {
        Self { commands_max: COMMANDS_MAX, inline_bytes_max: 4 * KIB, batch_bytes_max: 1024 * KIB }
    }
}

impl BatchBuilder {
    /// An empty batch.
    #[must_use]
    pub const fn new(limits: BatchLimits) -> Self {
        Self { limits, commands: 0, walks: 0, heads: Vec::new(), bodies: Vec::new(), body_bytes: 0 }
    }

    /// Adds one command.
    ///
    /// After an error the batch is unchanged.
    ///
    /// # Errors
    /// [`BatchPushError::Full`] means that the command needs another batch; the other errors are final for this command.
    pub fn push(&mut self, request: impl Into<Request>) -> Result<(), BatchPushError> {
        let Request { request_id, command } = request.into();
        let (command, body) = WireCommand::split(command, self.limits.inline_bytes_max.min(INLINE_BYTES_MAX))?;
        let length_before = self.heads.len();
        append(&mut self.heads, &(request_id, &command));
        let grown = self.encoded_bytes() + body.len();
        let walks = self.walks + usize::from(command.walks());
        let fits = self.commands < self.limits.commands_max.min(COMMANDS_MAX)
            && walks <= WALKS_MAX
            && grown <= self.limits.batch_bytes_max.min(BATCH_BYTES_MAX);
        if !fits && self.commands > 0 {
            self.heads.truncate(length_before);
            return Err(BatchPushError::Full);
        }
        self.commands += 1;
        self.walks = walks;
        self.body_bytes += body.len();
        if !body.is_empty() {
            self.bodies.push(body);
        }
        Ok(())
    }

    /// The number of commands in the batch.
    #[must_use]
    pub const fn commands(&self) -> usize {
        self.commands
    }

    /// Returns an upper bound on the encoded size of the batch so far, in bytes.
    #[must_use]
    pub(crate) const fn encoded_bytes(&self) -> usize {
        1 + COUNT_BYTES_MAX + self.heads.len() + self.body_bytes
    }

    /// Encodes the batch as the body of a log entry.
    #[must_use]
    pub fn finish(self) -> Bytes {
        let count = self.commands as u32; // at most COMMANDS_MAX
        let count = postcard::to_vec(&count).expect("postcard can serialize any integer");
        let mut bytes = Vec::with_capacity(self.encoded_bytes());
        bytes.push(BATCH_VERSION);
        bytes.extend_from_slice(&count);
        bytes.extend_from_slice(&self.heads);
        for body in &self.bodies {
            bytes.extend_from_slice(body);
        }
        bytes.into()
    }
}

fn append(bytes: &mut Vec<u8>, value: &impl Serialize) {
    postcard::to_extend(value, bytes).expect("postcard can serialize any request");
}

/// Encodes one batch.
///
/// Prefer a [`BatchBuilder`] where commands come one by one.
///
/// # Errors
/// [`BatchPushError`] of the first command that did not fit.
pub fn encode<R: Into<Request>>(
    requests: impl IntoIterator<Item = R>,
    limits: BatchLimits,
) -> Result<Bytes, BatchPushError> {
    let mut builder = BatchBuilder::new(limits);
    requests.into_iter().try_for_each(|request| builder.push(request))?;
    Ok(builder.finish())
}

/// Decodes the body of an entry, in any version.
///
/// Inlined blocks are slices of `body`. Allocates at most four times the body's bytes and 4 MiB. The hashes of inlined
/// blocks are not checked here: the first node to receive a block checked the hash, and the leader checks it again
/// before proposing the block.
///
/// # Errors
/// The bytes are not exactly one batch of a supported version.
pub fn decode(body: &Bytes) -> Result<Vec<Request>, DecodeBatchError> {
    let (&version, _) = body.split_first().ok_or(DecodeBatchError::Empty)?;
    if !(VERSION_WITHOUT_REQUEST_IDS..=BATCH_VERSION).contains(&version) {
        return Err(DecodeBatchError::Version { found: version, supported: BATCH_VERSION });
    }
    if body.len() > BATCH_BYTES_MAX {
        return Err(DecodeBatchError::TooLong { bytes: body.len() });
    }
    let behind_version = body.slice(1..);
    let (count, mut rest) =
        postcard::take_from_bytes::<u32>(&behind_version).map_err(|source| DecodeBatchError::Count { source })?;
    if count as usize > COMMANDS_MAX {
        return Err(DecodeBatchError::TooMany { found: count });
    }
    // Each command takes at least one byte, so cap the allocation at the input's length in case the count is false.
    let mut heads = Vec::with_capacity(rest.len().min(count as usize));
    let mut named = 0_u64;
    let mut walks = 0;
    for number in 0..count {
        let taken = match version {
            VERSION_WITHOUT_REQUEST_IDS => {
                postcard::take_from_bytes(rest).map(|(command, behind)| ((None, command), behind))
            }
            _ => postcard::take_from_bytes::<CommandHeader>(rest),
        };
        let ((request_id, command), behind) = taken.map_err(|source| DecodeBatchError::Command { number, source })?;
        command.check(number)?;
        named += u64::from(command.inline_bytes());
        walks += usize::from(command.walks());
        if walks > WALKS_MAX {
            return Err(DecodeBatchError::TooManyWalks);
        }
        heads.push((request_id, command));
        rest = behind;
    }
    if named != rest.len() as u64 {
        return Err(DecodeBatchError::Bodies { named, found: rest.len() as u64 });
    }
    let mut bodies = body.slice_ref(rest);
    let mut requests = Vec::with_capacity(heads.len());
    for (number, (request_id, head)) in (0..).zip(heads) {
        let command = head.join(&mut bodies).map_err(|source| DecodeBatchError::Links { number, source })?;
        requests.push(Request { request_id, command });
    }
    Ok(requests)
}

/// The encoded form of a command. It omits the bytes of an inlined block, which follow all commands of the batch.
///
/// The order of the variants is part of the format: it changes only with the version.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum WireCommand {
    Noop,
    Put { multihash: Multihash, length: u32 },
    PutInline { multihash: Multihash, length: u32 },
    Delete { multihash: Multihash },
    OpenSession,
    OpenImport,
    KeepImport { import: ImportId },
    EndImport { import: ImportId },
    ExpireImport { import: ImportId, last_kept: LogIndex },
    Link { parent: DagNodeId, links: Vec<DagNodeId> },
    Pin { root: DagNodeId, mode: PinMode },
    Unpin { root: DagNodeId, mode: PinMode },
    Collect { multihash: Multihash },
    Graph(DagCommand),
}

/// A request id and a command, as encoded in the part of a batch that precedes the bytes of inlined blocks. Batch
/// version 1 has no request id.
type CommandHeader = (Option<RequestId>, WireCommand);

impl WireCommand {
    fn split(command: AnyCommand, inline_bytes_max: usize) -> Result<(Self, Bytes), BatchPushError> {
        let command = match command {
            AnyCommand::Basic(command) => command,
            AnyCommand::Dag(command) => return Ok((Self::Graph(command), Bytes::new())),
        };
        let head = match command {
            Command::Put { length, .. } if length > BLOCK_BYTES_MAX => {
                return Err(BatchPushError::BlockTooLong { length });
            }
            Command::Put { multihash, length, inline: None } => Self::Put { multihash, length },
            Command::Put { multihash, length, inline: Some(inline) } => {
                let inline_bytes = inline.len();
                if inline_bytes != length as usize {
                    return Err(BatchPushError::LengthMismatch { length, inline_bytes });
                }
                if inline_bytes > inline_bytes_max {
                    return Err(BatchPushError::InlineTooLong { bytes: inline_bytes, bytes_max: inline_bytes_max });
                }
                return Ok((Self::PutInline { multihash, length }, inline));
            }
            Command::Delete { multihash } => Self::Delete { multihash },
            Command::Noop => Self::Noop,
            Command::OpenSession => Self::OpenSession,
            Command::OpenImport => Self::OpenImport,
            Command::KeepImport { import } => Self::KeepImport { import },
            Command::EndImport { import } => Self::EndImport { import },
            Command::ExpireImport { import, last_kept } => Self::ExpireImport { import, last_kept },
            Command::Link { parent, links } => Self::Link { parent, links: links.as_slice().to_vec() },
            Command::Pin { root, mode } => Self::Pin { root, mode },
            Command::Unpin { root, mode } => Self::Unpin { root, mode },
            Command::Collect { multihash } => Self::Collect { multihash },
        };
        Ok((head, Bytes::new()))
    }

    /// Whether applying the command may touch many blocks, so that it counts towards the per-batch limit `WALKS_MAX`.
    const fn walks(&self) -> bool {
        if let Self::Graph(DagCommand::Request(RequestCommand::Authored(command))) = self {
            return command.is_removal();
        }
        matches!(
            self,
            Self::Pin { mode: PinMode::Recursive, .. }
                | Self::Unpin { mode: PinMode::Recursive, .. }
                | Self::Graph(
                    DagCommand::AdvancePin { .. }
                        | DagCommand::Request(RequestCommand::CommitFolders(_))
                        | DagCommand::CollectOlder { .. }
                        | DagCommand::Renew { .. }
                        | DagCommand::Request(RequestCommand::RemoveOwnPins(_) | RequestCommand::Refund { .. })
                        | DagCommand::Request(RequestCommand::Owner(..))
                        | DagCommand::Cold(TieringCommand {
                            change: TieringChange::Enqueue(..) | TieringChange::Locate(..),
                            ..
                        })
                        | DagCommand::Request(RequestCommand::RemovePins(_) | RequestCommand::ConvertPin(_))
                )
        )
    }

    fn check(&self, number: u32) -> Result<(), DecodeBatchError> {
        match *self {
            Self::Put { length, .. } if length > BLOCK_BYTES_MAX => Err(DecodeBatchError::Length { number, length }),
            Self::PutInline { length, .. } if length as usize > INLINE_BYTES_MAX => {
                Err(DecodeBatchError::Length { number, length })
            }
            _ => Ok(()),
        }
    }

    const fn inline_bytes(&self) -> u32 {
        if let Self::PutInline { length, .. } = self { *length } else { 0 }
    }

    fn join(self, bodies: &mut Bytes) -> Result<AnyCommand, TooManyLinksError> {
        let command = match self {
            Self::Put { multihash, length } => Command::Put { multihash, length, inline: None },
            Self::PutInline { multihash, length } => {
                // This can't panic: `decode` has checked that the lengths of the inlined blocks add up to the remaining
                // bytes.
                let inline = bodies.split_to(length as usize);
                Command::Put { multihash, length, inline: Some(inline) }
            }
            Self::Delete { multihash } => Command::Delete { multihash },
            Self::Noop => Command::Noop,
            Self::OpenSession => Command::OpenSession,
            Self::OpenImport => Command::OpenImport,
            Self::KeepImport { import } => Command::KeepImport { import },
            Self::EndImport { import } => Command::EndImport { import },
            Self::ExpireImport { import, last_kept } => Command::ExpireImport { import, last_kept },
            Self::Link { parent, links } => Command::Link { parent, links: DagLinks::wide(links)? },
            Self::Pin { root, mode } => Command::Pin { root, mode },
            Self::Unpin { root, mode } => Command::Unpin { root, mode },
            Self::Collect { multihash } => Command::Collect { multihash },
            Self::Graph(command) => return Ok(AnyCommand::Dag(command)),
        };
        Ok(AnyCommand::Basic(command))
    }
}

/// The maximum number of commands that the format allows in a batch.
pub(crate) const COMMANDS_MAX: usize = 4_096;

/// The maximum number, in one batch, of commands that may touch many blocks: setting or removing a recursive pin, steps
/// of gradual pins, and commands with lists of blocks.
pub(crate) const WALKS_MAX: usize = 16;

/// The longest inlined block that the format allows, in bytes.
pub const INLINE_BYTES_MAX: usize = 64 * KIB;

/// The maximum size of a batch that the format allows, in bytes. It is the space available in one control frame of the
/// transport.
pub(crate) const BATCH_BYTES_MAX: usize = 4 * 1024 * KIB;

/// The version in which batches are written. Don't add commands to this version: its existing readers would stop at
/// such an entry.
const BATCH_VERSION: u8 = 9;

/// The first version, whose commands have no request ids.
const VERSION_WITHOUT_REQUEST_IDS: u8 = 1;

/// The maximum length of the command count, a varint of at most [`COMMANDS_MAX`].
const COUNT_BYTES_MAX: usize = 2;

const KIB: usize = 1024;
