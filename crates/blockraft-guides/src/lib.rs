//! The build script of the crates that ship pages of the manual in rustdoc.
//!
//! The pages are in the repository's `docs/rust`, where they refer to other files. Those links would be dead in rustdoc,
//! so a link to a guide of the same crate gets a new target, and any other becomes plain text.
//!
//! # Dependencies
//!
//! Layer 2. It needs only the standard library, and no program contains it.

mod manual;

pub use manual::write_manual;
