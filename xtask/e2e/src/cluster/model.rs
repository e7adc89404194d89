//! The workload of all features: clients play the features' scripts, and a model knows the allowed states.

pub(crate) mod clients;
pub(crate) mod clock;
pub(crate) mod endpoint;
pub(crate) mod graph;
pub(crate) mod history;
pub(crate) mod judge;
pub(crate) mod pin;
pub(crate) mod unknowns;
pub(crate) mod world;
