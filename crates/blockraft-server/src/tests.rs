//! Tests of servers through the public API.

pub(crate) mod addresses;
mod backups;
mod bucket_writes;
mod buckets;
mod checkpoints;
mod cluster_settings;
mod counting;
mod custom_stores;
mod custom_transport;
mod damages;
mod drain;
mod histories;
mod lifecycle;
mod losses;
pub(crate) mod mutated;
mod named_denylists;
mod plans;
mod rebuild;
mod restore_points;
mod scrub;
#[path = "../../../tests/src/settle.rs"]
#[allow(dead_code, unreachable_pub, reason = "shared with the cluster tests")]
pub(crate) mod settle;
mod stored_cluster;
mod swarms;
mod work;
