//! Tests on real directories.

mod blocks;
mod conformance;
mod flushes;
mod kubo;
mod layout;
mod opening;
mod sample;
