//! The RPC over real sockets, with the bytes that clients send.

mod add_options;
mod blocks;
mod client;
mod dags;
mod files;
mod mfs;
mod mutated;
mod network;
mod options;
mod pins;
mod programs;
mod rules;
mod store;
mod uploads;
