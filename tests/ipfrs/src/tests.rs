mod group;
mod guide;
mod replication;
