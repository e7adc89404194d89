//! Tests that run a store in a child process.

mod crash;
#[cfg(unix)]
mod open_files;
