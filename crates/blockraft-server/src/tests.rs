//! Tests of servers through the public API.

mod backups;
mod custom_stores;
mod custom_transport;
mod lifecycle;
mod plans;
mod scrub;
