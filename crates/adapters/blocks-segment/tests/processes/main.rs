//! Tests that run a store in a child process.

mod crash;
mod open_files;
