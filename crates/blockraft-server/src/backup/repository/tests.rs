//! Tests of repositories in memory, with a catalog as their source.

mod buckets;
mod cluster;
mod damage;
mod encryption;
mod format;
mod histories;
mod intact;
mod interruptions;
mod losses;
mod mutated;
mod recheck;
mod requests;
mod retention;
mod runs;
