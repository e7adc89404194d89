//! The rules, on made-up clusters.

mod can_stop;
mod cluster;
mod ready;
mod verdict;
