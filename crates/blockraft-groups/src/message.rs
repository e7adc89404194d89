//! The messages between hosts.
//!
//! A control frame, or the header of a transfer, is a [`Message`] in postcard's encoding, followed by raw bytes. A host
//! ignores unknown messages, so a later release can add variants at the end.

use blockraft_transport::{IdentityRefusal, Peer};
use blockraft_types::{BootNonce, Incarnation, NodeId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Names a channel. The dialling host counts up from a random number, so an id never returns, not even after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ChannelId(#[serde(with = "postcard::fixint::le")] pub(crate) u64);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    /// Asks for a channel to member `to`. Repeated until a reply arrives.
    Dial {
        channel: ChannelId,
        group: String,
        from: Identity,
        to: NodeId,
    },
    Reply {
        channel: ChannelId,
        group: String,
        verdict: Verdict,
    },
    Close {
        channel: ChannelId,
    },
    /// Followed by the bytes of frame number `frame`, from `offset` on.
    Piece {
        channel: ChannelId,
        frame: u32,
        offset: u32,
        length: u32,
    },
    /// Asks for a receipt for the first `sent` bytes of all pieces. `micros` is the sender's clock.
    Mark {
        sent: u64,
        micros: u64,
    },
    /// Repeats a mark.
    Receipt {
        sent: u64,
        micros: u64,
    },
    /// On the bulk lane. Followed by the group's header, unless that is long.
    Transfer {
        channel: ChannelId,
        number: u64,
        has_long_header: bool,
    },
    /// On the bulk lane, before its transfer. The body is a header that doesn't fit behind a message.
    LongHeader {
        channel: ChannelId,
        number: u64,
    },
    TransferResult {
        channel: ChannelId,
        number: u64,
        is_taken: bool,
    },
}

/// The response to a dial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Verdict {
    Accepted(Identity),
    /// No member of the group runs on the host.
    NotRunning,
    /// The host runs this other member of the group.
    OtherMember(NodeId),
    Refused(Identity, #[serde(with = "RefusalFormat")] IdentityRefusal),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity(#[serde(with = "PeerFormat")] pub(crate) Peer);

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

impl Message {
    pub(crate) fn encode(&self, rest: &[u8]) -> Bytes {
        let buffer = Vec::with_capacity(PREFIX_BYTES_MAX + rest.len());
        let mut bytes = postcard::to_extend(self, buffer).expect("a message has only plain fields");
        bytes.extend_from_slice(rest);
        bytes.into()
    }

    /// The message, and the bytes that follow it.
    pub(crate) fn decode(bytes: &Bytes) -> Option<(Self, Bytes)> {
        let (message, rest) = postcard::take_from_bytes(bytes).ok()?;
        Some((message, bytes.slice_ref(rest)))
    }
}

/// No message that has bytes behind it is longer.
pub(crate) const PREFIX_BYTES_MAX: usize = 32;
