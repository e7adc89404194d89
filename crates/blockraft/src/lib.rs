//! A blockraft node as a program.
//!
//! The library does the work of `blockraft init` and `blockraft serve`, for the binary and for tests. This crate
//! connects the default adapters to the node: log and catalog in RocksDB, blocks in segments, QUIC between nodes. To
//! use other adapters, build a [`blockraft_node::Node`] from parts.

pub mod address;
pub mod birth;
pub mod certificates;
pub mod data_dir;
mod durable_file;
mod http_server;
mod http_threads;
pub mod init;
pub mod lost_keys;
mod members;
mod open_files;
pub mod recover;
pub mod renewal_token;
mod rollback_verdict;
pub mod serve;
pub mod settings;
mod shown_certificate;
pub mod token;
mod upgrade;
pub mod whereabouts;
mod witness_file;
