//! Tests on real directories.

mod blocks;
mod layout;
mod opening;
mod sample;
