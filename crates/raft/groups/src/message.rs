//! The messages between hosts.
//!
//! A control frame, or the header of a transfer, is a [`HostMessage`] in postcard's encoding, followed by raw bytes. A host
//! ignores unknown messages, so a later release can add variants at the end.

use blockraft_transport::{IdentityRefusal, Peer};
use blockraft_types::{BootNonce, Incarnation, NodeId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Identifies a channel. The dialling host counts up from a random number, so an id is never reused, not even after a
/// restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ChannelId(#[serde(with = "postcard::fixint::le")] pub(crate) u64);

/// A message between two hosts.
///
/// - A `Piece` is followed by the bytes of frame number `frame`, from `offset` on.
/// - A `Mark` asks for a `Receipt` for the first `sent` bytes of all pieces. `micros` is the sender's clock, which the
///   receipt echoes to measure the round trip.
/// - A `Transfer` uses the bulk lane, and is followed by the header of the member's transfer. A header that doesn't fit
///   is sent first, as the body of a `LongHeader`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HostMessage {
    Dial(DialRequest),
    Reply { channel: ChannelId, group: String, verdict: DialVerdict },
    Close { channel: ChannelId },
    Piece { channel: ChannelId, frame: u32, offset: u32, length: u32 },
    Mark { sent: u64, micros: u64 },
    Receipt { sent: u64, micros: u64 },
    Transfer { channel: ChannelId, number: u64, has_long_header: bool },
    LongHeader { channel: ChannelId, number: u64 },
    TransferResult { channel: ChannelId, number: u64, is_taken: bool },
}

/// Asks for a channel to member `to`. The request is repeated until a reply arrives.
///
/// The other end of a connection may be a copy of a host, running at another address. That copy's members must neither
/// take part in a group nor report removals, so a dial is accepted only if both hosts agree on each other's addresses.
/// As an exception, a member's removal is also reported to a host that has dialled this host's own address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DialRequest {
    pub(crate) channel: ChannelId,
    pub(crate) group: String,
    pub(crate) from: PeerIdentity,
    pub(crate) to: NodeId,
    pub(crate) from_address: String,
    pub(crate) to_address: String,
}

/// A host's response to a dial, which is a request to open a channel to one of its members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DialVerdict {
    Accepted(PeerIdentity),
    /// No member of the group runs on the host.
    NotRunning,
    /// The host runs a different member of the group, with this id.
    OtherMember(NodeId),
    Refused(PeerIdentity, #[serde(with = "RefusalFormat")] IdentityRefusal),
    /// The host doesn't know the dialling host, or they disagree about the address of one of them.
    OtherAddress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerIdentity(#[serde(with = "PeerFormat")] pub(crate) Peer);

#[derive(Serialize, Deserialize)]
#[serde(remote = "Peer")]
struct PeerFormat {
    node: NodeId,
    incarnation: Incarnation,
    boot: BootNonce,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "IdentityRefusal")]
enum RefusalFormat {
    OtherIncarnation,
    Removed,
    Superseded,
}

impl HostMessage {
    pub(crate) fn encode(&self, rest: &[u8]) -> Bytes {
        let mut bytes = Vec::with_capacity(PREFIX_BYTES_MAX + rest.len());
        postcard::to_extend(self, &mut bytes).expect("a message has only plain fields");
        bytes.extend_from_slice(rest);
        bytes.into()
    }

    /// Decodes a message, and returns it with the raw bytes that follow it.
    pub(crate) fn decode(bytes: &Bytes) -> Option<(Self, Bytes)> {
        let (message, rest) = postcard::take_from_bytes(bytes).ok()?;
        Some((message, bytes.slice_ref(rest)))
    }
}

/// The maximum encoded size of a message that is followed by raw bytes.
pub(crate) const PREFIX_BYTES_MAX: usize = 32;
