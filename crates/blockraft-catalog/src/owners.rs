//! Owners of pins: their rights, quotas and usage.

pub(crate) mod change;
pub(crate) mod charges;
pub(crate) mod owner;
mod reader;
pub(crate) mod record;
mod rules;
mod usage;
