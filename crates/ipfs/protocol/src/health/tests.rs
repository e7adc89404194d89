//! The rules, on made-up clusters.

mod can_stop;
mod cluster;
mod keys;
mod names;
mod ready;
mod removal;
mod verdict;
