//! Scripted tests of single rules, and randomised tests of their combination.

mod announcing;
mod fixture;
mod evicting;
mod fetch_windows;
mod fetching;
mod pushing;
mod reclaiming;
mod reserving;
mod simulation;
mod snapshots;
mod staging;
mod stale;
mod stalled_peers;
mod failing_store;
mod cluster_sim;
