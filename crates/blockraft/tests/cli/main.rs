//! Tests of the built program against a lone node and clusters of three.

#![expect(clippy::unwrap_used, reason = "in a test, a panic is how a claim fails")]

mod addresses;
mod administrator;
mod backups;
mod bad_input;
mod blocks;
mod cars;
mod certificates;
mod containers;
mod cut_imports;
mod deployment;
mod duplicates;
mod file_arguments;
mod files;
mod gateway;
mod harness;
mod health;
mod http_client;
mod https;
mod inlining;
mod leader_copy;
mod lost_keys;
mod manual;
mod members;
mod migration;
mod nodes;
mod open_imports;
mod pin_fronts;
mod pin_scenarios;
mod pin_table;
mod pins;
mod rebuild;
mod recover;
mod references;
mod released;
mod sessions;
mod spellings;
mod split_cars;
mod stale_copies;
mod threads;
mod tokens;
mod trio;
mod uploads;
mod whole_input;
mod wide_blocks;
