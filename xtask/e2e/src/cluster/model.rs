//! The workload of all features: clients play the features' scripts, and a model knows the allowed states.

pub(crate) mod clients;
pub(crate) mod clock;
pub(crate) mod dag;
pub(crate) mod endpoint;
pub(crate) mod history;
pub(crate) mod model_checker;
pub(crate) mod pin;
pub(crate) mod run_state;
pub(crate) mod unknowns;
