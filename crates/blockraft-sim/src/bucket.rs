//! The bucket of a world, and the host that runs production's chores for it.

pub(crate) mod audit;
pub(crate) mod climate;
pub(crate) mod heir;
pub(crate) mod host;
pub(crate) mod objects;
pub(crate) mod operation;
pub(crate) mod truth;
