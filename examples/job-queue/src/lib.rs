//! An example service on `RaftNode`: a replicated job queue with leases.
//!
//! Read [`command`], [`tables`] and [`queue`] for the state machine, then [`api`] and [`expiry`] for the code that calls
//! it. [`server`], [`admin`], [`metrics`] and [`error`] know nothing about jobs, so you can copy them into your own
//! service.

pub mod admin;
pub mod api;
pub mod clock;
pub mod command;
pub mod error;
pub mod expiry;
pub mod metrics;
pub mod queue;
pub mod server;
pub mod tables;
