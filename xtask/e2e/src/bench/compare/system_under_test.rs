//! The interface of the systems in a comparison.
//!
//! A new system needs a file in this directory, and a line in the list of systems.

use core::fmt::Debug;
use std::ffi::OsString;
use std::path::Path;

use anyhow::Result;
use xtask::live::network::Network;

/// A system with servers that can be started again and again.
pub(crate) trait SystemUnderTest: Debug {
    /// The name in tables.
    fn name(&self) -> &str;

    /// Starts fresh servers that write only to `dir`, which doesn't exist yet. The servers may need time to take
    /// puts.
    fn start(&self, dir: &Path, network: Network) -> Result<Box<dyn Servers>>;
}

/// Running servers, ended when dropped.
pub(crate) trait Servers: Debug {
    /// The arguments that name the servers to the load generator.
    fn target(&self) -> [OsString; 2];

    /// The servers' processes.
    fn processes(&self) -> Vec<u32>;

    /// Directs the first client to the member that comes `steps` positions after the leader, in a circle.
    fn seat_client(&mut self, steps: usize) -> Result<()>;
}
