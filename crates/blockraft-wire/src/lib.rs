//! Encoding and decoding of all data that leaves a blockraft node.
//!
//! A frame is a versioned prelude, a postcard header and raw bodies ([`frame`]). The messages of consensus ([`raft`]),
//! the questions between nodes ([`node`]) and the client protocol ([`client`]) have types in this crate; crates with
//! wire types of their own use [`frame::encode`] and [`frame::decode`].
//!
//! # Where it stands
//!
//! Floor 2, on `blockraft-blocks` and on `blockraft-frames`, whose modules it re-exports. A program without blocks
//! needs only `blockraft-frames`. Neither codec knows its callers or the use of decoded values.
//!
//! # Example
//!
//! ```
//! use blockraft_types::message::TimeoutNow;
//! use blockraft_types::{GroupId, Message, Position, Term};
//! use blockraft_wire::raft::{self, RaftMessage};
//!
//! let message = Message::TimeoutNow(TimeoutNow { term: Term(3), last: Position::ZERO });
//! let frame = raft::encode(&[RaftMessage::bare(GroupId(0), message.clone())])?;
//! let decoded = raft::decode(frame)?;
//! assert_eq!(decoded[0].message, message);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # The contract
//!
//! 1. Decoding is total: any bytes give a value or a [`DecodeError`], never a panic.
//! 2. Lengths are checked against the kind's [`Limits`] before any allocation. Decoding allocates at most four times
//!    the frame's bytes and 64 KiB; bodies are slices of the frame.
//! 3. The input is exactly one frame: bytes behind the header's value or behind the bodies are refused.
//! 4. An unsupported version is refused, and the error names the version. Within a version, numbers and the order of an
//!    enum's variants never change their meaning.
//!
//! # Errors
//!
//! [`EncodeError`] is the caller's mistake: too much for one frame. [`DecodeError`] is the fault of the sender or of
//! its release: close the connection, or answer that the version is not supported.
//!
//! # Limits
//!
//! [`Kind::limits`] for each kind; at most [`raft::MESSAGES_MAX`] messages and [`raft::HEADS_MAX`] heads in a frame of
//! consensus, and [`client::BLOCKS_MAX`] blocks in a frame of a client. A stored body keeps its whole frame in memory.

pub mod client;
pub mod snapshot;

pub use blockraft_frames::{DecodeError, EncodeError, Frame, Kind, Limits, Prelude, frame, kind, node, raft};
