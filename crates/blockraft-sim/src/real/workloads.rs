//! The optional workloads that run inside a node's process.

use crate::real::host::Host;

/// Runs in the node's process after each start.
pub(crate) fn start(host: &Host) {
    crate::upkeep::workload::start(host);
    crate::bucket::client::start(host);
}
