//! An example service on `StateLogic`: a highly available cache for Bazel and ccache.
//!
//! Read [`command`], [`records`] and [`logic`] for the state machine, then [`cache`], [`cleanup`] and [`api`] for the code
//! that calls it. [`bazel`] finds the references between entries.

pub mod api;
pub mod bazel;
mod body;
pub mod cache;
pub mod cleanup;
pub mod command;
pub mod error;
pub mod logic;
pub mod records;
