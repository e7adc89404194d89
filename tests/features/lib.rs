//! An empty crate, whose manifest makes `cargo build`, the IPFS node's demo and every part of the tests share one build.
