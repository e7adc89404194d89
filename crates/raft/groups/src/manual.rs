//! The guide to this crate.
//!
//! Paths such as `docs/reference/events.md` name files in the blockraft repository.

include!(concat!(env!("OUT_DIR"), "/manual.rs"));
