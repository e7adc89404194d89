//! How long pins live: until their expiry, or while a reference keeps them as its versions.

pub(crate) mod clocks;
pub(crate) mod command;
pub(crate) mod records;
pub(crate) mod retention;

mod reader;
mod rules;
