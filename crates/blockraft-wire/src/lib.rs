//! Encoding and decoding of all data that leaves a blockraft node.
//!
//! A [`frame`] consists of a versioned prelude, a postcard header and raw bodies. The crate provides the consensus
//! messages ([`raft`]), the other requests between nodes ([`node`]) and the client protocol ([`client`]). Crates that
//! define their own wire types use [`frame::encode`] and [`frame::decode`].
//!
//! # Dependencies
//!
//! Layer 2, built on `blockraft-blocks` and on `blockraft-frames`, whose modules it re-exports. A program without
//! blocks needs only `blockraft-frames`. Neither codec knows its callers or the use of decoded values.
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
//! 1. Decoding never panics: any input yields a value or a [`DecodeError`].
//! 2. Lengths are checked against the kind's [`Limits`] before any allocation. Decoding allocates at most four times
//!    the frame's size plus 64 KiB; bodies are slices of the frame.
//! 3. The input must be exactly one frame. Trailing bytes after the header's value or the bodies are rejected.
//! 4. An unsupported version is refused, and the error names the version. Within a version, numbers and the order of an
//!    enum's variants never change their meaning.
//!
//! # Errors
//!
//! [`EncodeError`] means that the caller passed too much data for one frame. [`DecodeError`] means that the sender is
//! faulty or runs an incompatible release: close the connection, or respond that the version is unsupported.
//!
//! # Limits
//!
//! [`Kind::limits`] for each kind; at most [`raft::MESSAGES_MAX`] messages and [`raft::HEADS_MAX`] heads in a consensus
//! frame, and [`client::BLOCKS_MAX`] blocks in a client frame. A stored body keeps its whole frame in memory.

pub mod client;
pub mod snapshot;

pub use blockraft_frames::{DecodeError, EncodeError, Frame, Kind, Limits, Prelude, frame, kind, node, raft};
