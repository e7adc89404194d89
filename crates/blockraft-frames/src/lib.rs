//! The frames between the members of a Raft group.
//!
//! A frame is a versioned prelude, a postcard header and raw bodies ([`frame`]). The messages of consensus ([`raft`])
//! and the questions between nodes ([`node`]) have types here.
//!
//! Floor 1, on `blockraft-types` alone. `blockraft-wire` re-exports these modules, adds the block store's client
//! protocol, and holds the golden bytes and the fuzz targets of both crates.
//!
//! Decoding is total: any bytes give a value or a [`DecodeError`], never a panic. Lengths are checked against the
//! kind's [`Limits`] before any allocation.

mod budget;

// Public only for `blockraft-wire`, without a promise of stability.
#[doc(hidden)]
pub mod bounded;
#[doc(hidden)]
pub mod change;
#[doc(hidden)]
pub mod header;

pub mod frame;
pub mod kind;
pub mod node;
pub mod raft;

pub use frame::{DecodeError, EncodeError, Frame, Prelude};
pub use kind::{Kind, Limits};
