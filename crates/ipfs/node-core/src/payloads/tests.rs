//! Scripted tests of single rules, and randomised tests of their combination.

mod announcing;
mod cluster_sim;
mod evicting;
mod failing_store;
mod fetch_windows;
mod fetching;
mod fixture;
mod pushing;
mod reclaiming;
mod reserving;
mod simulation;
mod snapshots;
mod staging;
mod stale;
mod stalled_peers;
