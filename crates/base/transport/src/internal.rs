//! For blockraft's tests and simulators. Any release may change these items.

pub use crate::hooked::{HookedTransport, TransportHooks};
