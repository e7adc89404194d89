//! Parses and prints sizes in bytes.

pub(crate) use blockraft_input::size::{human, parse};

#[cfg(test)]
mod tests;
