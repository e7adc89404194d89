//! Real nodes in a simulation run: `blockraft-node` on the simulator's disks, network and clock.

pub(crate) mod alarms;
pub(crate) mod coverage;
pub(crate) mod executor;
pub(crate) mod host;
pub(crate) mod running;

mod blocks;
mod endpoint;
mod late_news;
mod log;
mod observer;
mod requests;
mod workloads;

#[cfg(test)]
mod tests;
