//! Swarms on loopback, and their parts.

mod announcing;
mod closed;
mod dht_server;
mod dialling;
mod dns_server;
mod fetching;
mod filter;
mod gateways;
mod key_replication;
mod keys_random;
mod lookups;
mod member;
mod messages;
mod mutated;
mod names;
mod read_ahead;
mod records;
mod resuming;
mod routers;
mod settings;
#[path = "../../../tests/src/settle.rs"]
#[allow(dead_code, unreachable_pub, reason = "shared with the cluster tests")]
mod settle;
mod sharing;
mod spreading;
mod thin_links;
mod web;
mod web_server;
