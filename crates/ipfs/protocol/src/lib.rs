//! The client protocol ([`client`]) and the [`snapshot`] format of a blockraft node.
//!
//! This crate is internal to blockraft and has no stable API. Use it through `blockraft-client`.
//!
//! Each request and response is a [frame](blockraft_types::frames::frame): a versioned prelude, a postcard header and raw bodies.
//!
//! The messages between members are in the `frames` module of `blockraft-types`. The `health` module has the rules for
//! the cluster's health verdict.
//!
//! # Example
//!
//! ```
//! use blockraft_types::Position;
//! use blockraft_protocol::client::{Operation, Request};
//!
//! let request = Request { position: Position::ZERO, operation: Operation::Status };
//! let (head, tail) = request.encode()?.into_parts();
//! assert_eq!(Request::decode_parts(head, tail)?, request);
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
//! [`Kind::limits`] for each kind, and at most [`client::BLOCKS_MAX`] blocks in a frame. A stored body keeps its whole
//! frame in memory.
//!
//! [`DecodeError`]: blockraft_types::frames::DecodeError
//! [`EncodeError`]: blockraft_types::frames::EncodeError
//! [`Kind::limits`]: blockraft_types::frames::FrameKind::limits
//! [`Limits`]: blockraft_types::frames::FrameLimits

pub mod client;
pub mod health;
pub mod snapshot;
