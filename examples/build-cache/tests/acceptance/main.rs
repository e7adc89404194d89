//! Tests the build cache with real Bazel and ccache, and with a very large object.
#![cfg(test)]

mod bazel;
mod ccache;
#[path = "../service/group.rs"]
mod group;
mod large_object;
