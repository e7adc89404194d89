//! An example service on `StateLogic`: a highly available cache for Bazel and ccache.
//!
//! Read [`command`], [`records`] and [`logic`] for the state machine, then [`cache`], [`cleanup`] and [`api`] for the code
//! that calls it.

pub mod api;
pub mod cache;
pub mod cleanup;
pub mod command;
pub mod error;
pub mod logic;
pub mod records;
