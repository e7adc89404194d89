//! Pin lifetimes: expiry, and the pins that a reference retains as its versions.

pub(crate) mod clocks;
pub(crate) mod command;
pub(crate) mod records;
pub(crate) mod retention;

mod reader;
mod rules;
