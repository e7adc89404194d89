//! The examples of the manual, compiled as tests.
#![doc = include_str!("../../../docs/embedding.md")]
#![doc = include_str!("../../../docs/transports.md")]
