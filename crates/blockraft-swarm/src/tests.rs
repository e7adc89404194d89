//! Swarms on loopback, and their parts.

mod announcing;
mod dht_server;
mod dns_server;
mod fetching;
mod filter;
mod member;
mod messages;
mod names;
mod records;
mod settings;
