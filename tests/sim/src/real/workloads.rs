//! The optional workloads that run inside a node's process.

use crate::real::host::Host;

/// Runs in the node's process after each start.
pub(crate) fn start(host: &Host) {
    crate::real::late_news::delay_deposal(host);
    crate::upkeep::workload::start(host);
    crate::bucket::client::start(host);
}
