//! Pin lifetimes: expiry, and the pins that keep a reference's recent targets (its versions).

pub(crate) mod clocks;
pub(crate) mod command;
pub(crate) mod records;
pub(crate) mod retention;

mod reader;
mod rules;
