//! Pins and references. Only this folder tells immediate pins from gradual pins.

pub(crate) mod abandoned_pins;
pub(crate) mod cover;
pub mod gradual_pins;
pub mod graph;
pub mod linking;
pub mod named_pins;
pub(crate) mod pin_watch;
pub mod references;
