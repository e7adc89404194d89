//! Tests of whole members. All but those on directories run in virtual time.

#[cfg(seeded_bugs)]
mod admission_mutations;
mod backups;
mod batches;
mod blocked;
mod bootstraps;
mod commands;
mod comparisons;
mod databases;
mod directories;
mod formats;
mod forwards;
mod group;
mod journal;
mod link;
mod list;
mod local_snapshots;
mod log_engines;
mod losses;
mod members;
mod mutated;
mod options;
mod overload;
mod peers;
mod power_cuts;
mod priorities;
mod recovery;
mod requests;
mod restores;
mod service;
mod services;
mod slow_links;
mod stalls;
mod strain;
#[cfg(seeded_bugs)]
mod strain_mutations;
mod transfers;
mod type_changes;
mod upgrades;
mod voters;
