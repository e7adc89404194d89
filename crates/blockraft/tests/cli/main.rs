//! Tests of the built program against a lone node and clusters of three.

#![expect(clippy::unwrap_used, reason = "in a test, a panic is how a claim fails")]

mod addresses;
mod bad_input;
mod blocks;
mod cars;
mod certificates;
mod cut_imports;
mod duplicates;
mod files;
mod gateway;
mod harness;
mod https;
mod inlining;
mod leader_copy;
mod lost_keys;
mod manual;
mod members;
mod migration;
mod nodes;
mod pins;
mod recover;
mod references;
mod sessions;
mod stale_copies;
mod tokens;
mod trio;
