//! Real clusters of processes on this machine, with faults and a clean end.

pub(crate) mod disk;
pub(crate) mod event;
pub(crate) mod files_verdict;
pub(crate) mod leftovers;
pub(crate) mod load;
pub(crate) mod members;
pub(crate) mod network;
pub(crate) mod node;
pub(crate) mod programs;
pub(crate) mod scratch;
pub(crate) mod server;
pub(crate) mod signal;
pub(crate) mod wait;
pub(crate) mod words;
