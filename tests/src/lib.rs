//! A cluster inside this process, for every test that needs more than one crate.
//!
//! Members are whole [`Node`](blockraft_node::Node)s over the in-memory log, block store, catalog table and network.
//! The parts of a member outlive its crashes: [`Cluster::crash`] isolates and stops the node, and cuts the power of its
//! disks; [`Cluster::restart`] starts the node from the surviving state, as another boot of the same incarnation.
//!
//! Most tests run in [`virtual_time`]. A few use real threads, to cover the node's threads and the races between them.
//!
//! # Dependencies
//!
//! The harness uses all other crates, and only tests use the harness.

pub mod aged_transport;
pub mod bucket;
pub mod cluster;
pub mod controlled_store;
mod distant_transport;
pub mod settle;
pub mod tuning;
pub mod virtual_time;

pub use aged_transport::Versions;
pub use cluster::{Cluster, Member};
pub use controlled_store::{ControlledStore, StoreFault};
pub use settle::{TEST_TIMEOUT, WATCHDOG, eventually, settle, until};
