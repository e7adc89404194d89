//! The promises of a whole cluster, over in-memory parts.

mod bucket;
mod bucket_guard;
mod bucket_pace;
mod bucket_reads;
mod bucket_space;
mod catch_up;
mod collections;
mod deletes;
mod fencing;
mod folders;
mod leadership;
mod members;
mod partitions;
mod pin_races;
mod pin_set;
mod pins;
mod puts;
mod reads;
mod restarts;
mod sessions;
mod setbacks;
mod slow_links;
mod snapshots;
mod stops;
mod stores;
mod upgrades;
