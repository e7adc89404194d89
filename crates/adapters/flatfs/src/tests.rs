//! Tests on real directories.

mod blocks;
mod conformance;
#[cfg(unix)]
mod flushes;
#[cfg(unix)]
mod kubo;
mod labels;
mod layout;
mod opening;
mod reads;
mod sample;
#[cfg(windows)]
mod windows;
