//! The bucket of a run, its checkers, and the nodes' connection to it.

pub(crate) mod audit;
pub(crate) mod client;
pub(crate) mod model;
pub(crate) mod objects;
pub(crate) mod operation;
pub(crate) mod parameters;
pub(crate) mod takeover;
