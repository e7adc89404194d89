//! Tests the build cache with real ccache, and with a very large object.
#![cfg(test)]

mod ccache;
#[path = "../service/group.rs"]
mod group;
mod large_object;
