//! Tests on real directories.

mod blocks;
mod conformance;
mod layout;
mod opening;
mod sample;
