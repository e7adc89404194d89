//! Tests on real directories.

mod blocks;
mod conformance;
mod flushes;
mod kubo;
mod labels;
mod layout;
mod opening;
mod reads;
mod sample;
