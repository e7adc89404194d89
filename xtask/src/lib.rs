//! All tasks of this repository: `cargo xtask <command>`.
//!
//! A command is a file with arguments and `run`, plus a line in [`commands`]. CI runs only such commands, so a change
//! that passes locally passes in CI. Commands that build call [`setup::ensure`] first, at a cost of milliseconds on a
//! ready machine. The public modules also serve the package `xtask-e2e` and the tests of the program.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command line tool talks to its terminal")]
#![expect(missing_docs, reason = "the library is not published")]

pub mod commands;

mod ci;
mod demo;
mod deps;
mod dist;
mod e2e;
mod manifests;
mod publish;
mod sim;
mod test;
mod tidy;

pub mod advice;
pub mod apt;
pub mod cache;
pub mod janitor;
pub mod kubo;
pub mod live;
pub mod process;
pub mod setup;
pub mod tool;
pub mod workspace;

mod graph;
mod inject;
mod layer;
mod mutated_build;
mod mutations;
mod rustdoc;
mod skipped;
mod source;
