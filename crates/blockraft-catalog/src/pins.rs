//! Pins: their records, rules, steps and listings.

pub(crate) mod claims;
pub mod gradual;
pub mod gradual_pin;
pub mod label;
pub mod notes;
pub mod pin;
pub mod pin_changes;
pub mod pin_id;
pub mod pin_reader;
mod pin_write;
pub mod root_reader;
mod succession;
mod updating;

pub(crate) mod pin_root;
pub(crate) mod pin_rules;
pub(crate) mod pin_store;
pub(crate) mod totals;
