//! Frames of the data plane: messages on the control lane, headers of bulk transfers.

use core::ops::RangeInclusive;

use blockraft_blocks::{Multihash, VouchedBlock};
use blockraft_node_core::payloads::message::{BulkTransferHeader, ExchangeMessage};
use blockraft_types::RemoteRequestId;
use blockraft_types::frames::FrameKind;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError, PRELUDE_BYTES};
use bytes::{Bytes, BytesMut};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The content of a bulk transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BulkTransferContent {
    /// A single block or snapshot chunk, as described by the header. A block comes with its checksum, if the sender
    /// supplied one.
    One(BulkTransferHeader, Option<u32>),
    /// Several small blocks, concatenated in the order of the list.
    Blocks(BlockDeliveryReason, Vec<BatchedBlock>),
}

/// A small block in a shared transfer, to be stored by the receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BatchedBlock {
    /// The id of the push or of the fetch request.
    pub(crate) ticket: RemoteRequestId,
    /// The block's multihash.
    pub(crate) name: Multihash,
    /// The block's length in bytes.
    pub(crate) length: u32,
    /// The checksum of the block's bytes, computed before their hash was verified.
    pub(crate) checksum: u32,
}

/// Why the blocks of a shared transfer are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BlockDeliveryReason {
    /// A put replicates the blocks before it proposes its log entry.
    Push,
    /// The receiver has requested the blocks with a fetch.
    Fetched,
}

impl BlockDeliveryReason {
    /// The header for a transfer of one block alone.
    pub(crate) const fn header(self, ticket: RemoteRequestId, name: Multihash) -> BulkTransferHeader {
        match self {
            Self::Push => BulkTransferHeader::Push { ticket, name },
            Self::Fetched => BulkTransferHeader::Fetched { ticket, name },
        }
    }

    const fn mark(self) -> u8 {
        match self {
            Self::Push => GROUP_MARK,
            Self::Fetched => FETCHED_MARK,
        }
    }
}

/// Several messages or headers in one frame.
#[derive(Serialize, Deserialize)]
struct FrameGroup<T> {
    /// [`GROUP_MARK`] or [`FETCHED_MARK`]. No single message or header starts with these bytes.
    mark: u8,
    members: Vec<T>,
}

/// A request for a peer's wall clock, or the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClockMessage {
    /// When the request was sent, in milliseconds of the requester's uptime.
    pub(crate) asked: u64,
    /// In a response, the milliseconds since 1970.
    pub(crate) time: Option<u64>,
}

/// Encodes a clock message as a frame for the control lane.
pub(crate) fn encode_clock(message: ClockMessage) -> Result<Bytes, EncodeError> {
    frame::encode(FrameKind::Exchange, &(CLOCK_MARK, message), Vec::new()).map(frame::Frame::into_contiguous)
}

/// Decodes a clock message; `None` if the frame holds other messages.
pub(crate) fn decode_clock(frame: &Bytes) -> Result<Option<ClockMessage>, DecodeError> {
    if !has_mark(frame, CLOCK_MARK) {
        return Ok(None);
    }
    let (_mark, message): (u8, _) = without_bodies(frame::decode(FrameKind::Exchange, frame.clone())?)?;
    Ok(Some(message))
}

/// Writes a message for the control lane.
pub(crate) fn encode_message(message: &ExchangeMessage) -> Result<Bytes, EncodeError> {
    frame::encode(FrameKind::Exchange, message, Vec::new()).map(frame::Frame::into_contiguous)
}

/// Writes at most [`GROUP_MEMBERS_MAX`] messages as one frame.
pub(crate) fn encode_messages(messages: Vec<ExchangeMessage>) -> Result<Bytes, EncodeError> {
    let group = FrameGroup { mark: GROUP_MARK, members: messages };
    frame::encode(FrameKind::Exchange, &group, Vec::new()).map(frame::Frame::into_contiguous)
}

/// Reads the messages of a frame of the control lane.
pub(crate) fn decode_messages(frame: Bytes) -> Result<Vec<ExchangeMessage>, DecodeError> {
    if has_mark(&frame, GROUP_MARK) {
        return decode_group(frame, "messages");
    }
    Ok(vec![without_bodies(frame::decode(FrameKind::Exchange, frame)?)?])
}

/// Writes the header for a transfer of at most [`GROUP_MEMBERS_MAX`] small blocks, and joins their bytes.
pub(crate) fn encode_blocks(
    delivery: BlockDeliveryReason,
    blocks: &[(RemoteRequestId, VouchedBlock)],
) -> Result<(Bytes, Bytes), EncodeError> {
    let mut body = BytesMut::with_capacity(blocks.iter().map(|(_, block)| block.bytes().len()).sum());
    let packed = |(ticket, block): &(RemoteRequestId, VouchedBlock)| {
        body.extend_from_slice(block.bytes());
        let length = block.bytes().len() as u32; // a block is at most 64 MiB
        BatchedBlock { ticket: *ticket, name: *block.multihash(), length, checksum: block.checksum() }
    };
    let group = FrameGroup { mark: delivery.mark(), members: blocks.iter().map(packed).collect() };
    let header = frame::encode(FrameKind::Exchange, &group, Vec::new())?.into_contiguous();
    Ok((header, body.freeze()))
}

/// Reads the header of a bulk transfer.
pub(crate) fn decode_transfer(frame: Bytes) -> Result<BulkTransferContent, DecodeError> {
    if let Some(delivery) =
        [BlockDeliveryReason::Push, BlockDeliveryReason::Fetched].into_iter().find(|kind| has_mark(&frame, kind.mark()))
    {
        return decode_group(frame, "blocks").map(|blocks| BulkTransferContent::Blocks(delivery, blocks));
    }
    decode_bulk_header(frame).map(|(header, checksum)| BulkTransferContent::One(header, checksum))
}

pub(crate) fn has_mark(frame: &[u8], mark: u8) -> bool {
    frame.get(PRELUDE_BYTES) == Some(&mark)
}

/// Decodes a frame with a group of messages or block headers. `what` describes the items in error messages.
fn decode_group<T: DeserializeOwned>(frame: Bytes, what: &'static str) -> Result<Vec<T>, DecodeError> {
    let FrameGroup { members, .. } = without_bodies(frame::decode::<FrameGroup<T>>(FrameKind::Exchange, frame)?)?;
    if members.len() > GROUP_MEMBERS_MAX {
        return Err(DecodeError::TooMany { what, found: members.len() as u64, max: GROUP_MEMBERS_MAX as u64 });
    }
    Ok(members)
}

/// Encodes the header of a bulk transfer. `checksum` is the block's checksum, computed before its hash was verified.
pub(crate) fn encode_bulk_header(header: &BulkTransferHeader, checksum: Option<u32>) -> Result<Bytes, EncodeError> {
    let checksum = checksum.map(|checksum| Bytes::copy_from_slice(&checksum.to_le_bytes()));
    frame::encode(FrameKind::Exchange, header, checksum.into_iter().collect()).map(frame::Frame::into_contiguous)
}

fn decode_bulk_header(frame: Bytes) -> Result<(BulkTransferHeader, Option<u32>), DecodeError> {
    let (header, checksum) = frame::decode(FrameKind::Exchange, frame)?;
    let checksum = match checksum.as_ref() {
        [] => None,
        checksum => {
            let bytes = checksum.try_into().map_err(|_| DecodeError::Bodies { kind: FrameKind::Exchange })?;
            Some(u32::from_le_bytes(bytes))
        }
    };
    Ok((header, checksum))
}

pub(crate) fn without_bodies<T>((value, bodies): (T, Bytes)) -> Result<T, DecodeError> {
    if bodies.is_empty() { Ok(value) } else { Err(DecodeError::Bodies { kind: FrameKind::Exchange }) }
}

/// The versions of the node-to-node protocol that this release supports, for transports that negotiate one. 0.7.0
/// speaks version 14.
pub const WIRE_VERSIONS: RangeInclusive<u16> = 14..=14;

/// The maximum number of messages in one frame, and of blocks in one transfer.
pub(crate) const GROUP_MEMBERS_MAX: usize = 128;

/// The first byte of a group frame. It can't be mistaken for the tag of a message or a header, since both have fewer
/// than 200 variants.
const GROUP_MARK: u8 = 0xff;

/// The first byte of the header for a group of fetched blocks. See [`GROUP_MARK`].
const FETCHED_MARK: u8 = 0xfe;

/// The first byte of a [`ClockMessage`] frame. See [`GROUP_MARK`].
const CLOCK_MARK: u8 = 0xfd;

/// The first byte of a frame with a health report or a request for one. See [`GROUP_MARK`].
pub(crate) const REPORT_MARK: u8 = 0xfc;

/// The first byte of a frame with a request for IPNS keys or its response. See [`GROUP_MARK`].
pub(crate) const KEY_MARK: u8 = 0xfb;

#[cfg(test)]
mod tests;
