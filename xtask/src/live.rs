//! Real clusters of processes on this machine, with faults and a clean end.

pub mod daemon;
pub mod disk;
pub mod event;
pub mod leftovers;
pub mod load;
pub mod members;
pub mod network;
pub mod number_format;
mod pool;
pub mod ports;
pub mod programs;
pub mod reply;
pub mod scratch;
pub mod signal;
pub mod tls;
pub mod wait;
