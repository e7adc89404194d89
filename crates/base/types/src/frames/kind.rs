//! The kinds of frames and their size limits.

use core::fmt;

/// The kind of a frame, encoded in its third byte by a number that never changes its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FrameKind {
    /// Messages of consensus between two members, of one or of many groups: see [`raft`](crate::frames::raft).
    Raft,
    /// Requests and responses between nodes outside of consensus: see [`node`](crate::frames::node).
    Node,
    /// A request of a client to a node.
    ClientRequest,
    /// The response of a node to a client.
    ClientResponse,
    /// A message with which members exchange blocks (the data plane). Its header type is defined in another crate.
    Exchange,
}

/// The size limits of a frame, checked before any allocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameLimits {
    /// The maximum size of the postcard header, in bytes.
    pub header_bytes_max: u32,
    /// The maximum total size of the raw bodies, in bytes.
    pub body_bytes_max: u32,
    /// The maximum size of the entire frame (prelude, header and bodies), in bytes.
    pub frame_bytes_max: u32,
}

/// The maximum size of a frame on the control lane: 4 MiB of log entries, and 64 KiB for the other fields.
pub const CONTROL_FRAME_BYTES_MAX: u32 = 4 * MIB + 64 * KIB;

/// The maximum total size of the bodies in a client or data plane frame: one block of the largest supported size.
pub const BULK_BODY_BYTES_MAX: u32 = 64 * MIB;

impl FrameKind {
    /// All kinds, ordered by number.
    pub const ALL: [Self; 5] = [Self::Raft, Self::Node, Self::ClientRequest, Self::ClientResponse, Self::Exchange];

    /// The number that identifies this kind in an encoded frame.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::Raft => 1,
            Self::Node => 2,
            Self::ClientRequest => 3,
            Self::ClientResponse => 4,
            Self::Exchange => 5,
        }
    }

    /// The kind with this number, if known.
    #[must_use]
    pub(crate) fn of_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.number() == number)
    }

    /// The format version for this kind of frame. This release writes and reads no other.
    #[must_use]
    pub const fn version(self) -> u8 {
        match self {
            Self::Raft | Self::Node | Self::ClientRequest | Self::ClientResponse | Self::Exchange => 1,
        }
    }

    /// The size limits of a frame of this kind.
    #[must_use]
    pub const fn limits(self) -> FrameLimits {
        match self {
            Self::Raft | Self::Node => FrameLimits {
                header_bytes_max: CONTROL_FRAME_BYTES_MAX,
                body_bytes_max: CONTROL_FRAME_BYTES_MAX,
                frame_bytes_max: CONTROL_FRAME_BYTES_MAX,
            },
            Self::ClientRequest | Self::ClientResponse | Self::Exchange => FrameLimits {
                header_bytes_max: MIB,
                body_bytes_max: BULK_BODY_BYTES_MAX,
                frame_bytes_max: BULK_BODY_BYTES_MAX + MIB + 64 * KIB,
            },
        }
    }
}

impl fmt::Display for FrameKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Raft => "raft",
            Self::Node => "node",
            Self::ClientRequest => "client request",
            Self::ClientResponse => "client response",
            Self::Exchange => "exchange",
        })
    }
}

const KIB: u32 = 1024;
const MIB: u32 = 1024 * KIB;
