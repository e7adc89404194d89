//! Replicates the `SledBlockStore` of the crate `ipfrs-storage`. `cargo xtask ci --only ipfrs` runs the tests.

mod adapter;
#[cfg(test)]
mod tests;

pub use adapter::Ipfrs;
