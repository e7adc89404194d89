//! A durable ordered table in pure Rust, for random keys.
