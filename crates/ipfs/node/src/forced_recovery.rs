//! Forced recovery of a stopped member; afterwards the member starts like any other.

pub use blockraft_node_core::member::forced_recovery::*;

#[cfg(test)]
mod tests;
