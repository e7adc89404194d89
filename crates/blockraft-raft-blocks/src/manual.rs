//! The examples of the manual, compiled as tests.
#![doc = include_str!("../../../docs/rust/block-store.md")]
