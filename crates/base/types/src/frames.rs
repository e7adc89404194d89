//! The wire format of messages between the members of a Raft group. This module has no stable API.
//!
//! A [`frame`] consists of a versioned prelude, a postcard header and raw bodies. This module defines the consensus
//! messages ([`raft`]) and the other requests between nodes ([`node`]).
//!
//! `blockraft-protocol` builds on this module, adds the block store's client protocol, and holds the golden bytes and
//! the fuzz targets of both crates.
//!
//! Decoding never panics: any input yields a value or a [`DecodeError`]. Lengths are checked against the [`FrameLimits`] of
//! the frame kind before anything is allocated.

mod budget;

pub mod bounded;
pub mod change;
pub mod frame;
pub mod header;
pub mod kind;
pub mod node;
pub mod raft;

pub use frame::{DecodeError, EncodeError, Frame, FramePrelude};
pub use kind::{FrameKind, FrameLimits};
