//! Owners of pins: their rights, quotas and usage.

pub(crate) mod change;
pub(crate) mod charges;
mod garbage;
pub(crate) mod owner;
pub(crate) mod pin_usage;
mod reader;
pub(crate) mod record;
mod rules;
mod usage;
pub(crate) mod waste;
