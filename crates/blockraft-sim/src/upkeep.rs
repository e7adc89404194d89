//! Production's keeper of pins in a world, and the requests that give it work.

pub(crate) mod clocks;
pub(crate) mod collector;
pub(crate) mod folders;
pub(crate) mod host;
pub(crate) mod library;
pub(crate) mod plan;
pub(crate) mod settings;
pub(crate) mod tenant;
pub(crate) mod user;
