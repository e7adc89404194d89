//! Settings for the clusters of several test modules.

use core::time::Duration;

use blockraft_core::{Config, Options};
use blockraft_node::NodeConfig;
use blockraft_node::internal::simulation::SimulatedProcess;

use crate::settle::{TEST_TIMEOUT, WATCHDOG};

/// Election timeouts of half a second to a second in virtual time, where only a fault such as a [`STALL`] causes an
/// election. On real threads they are six times as long, to outlast the stalls of a busy machine, and requests
/// may take until the [`WATCHDOG`].
///
/// # Panics
/// Never: the times fit together.
pub fn calm(config: &mut NodeConfig) {
    let scale = if SimulatedProcess::current().is_some() { 1 } else { 6 };
    let usual = Options::default();
    let commit_stall_ticks = usual.commit_stall_ticks * scale;
    let options =
        Options { election_ticks_min: 50 * scale, election_ticks_max: 100 * scale, commit_stall_ticks, ..usual };
    config.driver.replica.core = Config::new(options).expect("heartbeats are more frequent than elections");
    if SimulatedProcess::current().is_none() {
        config.limits.request_timeout = WATCHDOG;
    }
}

/// How long a cluster may take to settle: [`TEST_TIMEOUT`] in virtual time, and [`WATCHDOG`] on real threads.
#[must_use]
pub fn settle_timeout() -> Duration {
    if SimulatedProcess::current().is_some() { TEST_TIMEOUT } else { WATCHDOG }
}

/// Requests that give up soon, for tests of requests that can't succeed.
pub fn impatient(config: &mut NodeConfig) {
    config.limits.request_timeout = Duration::from_millis(800);
}

/// Longer than two of the longest election timeouts of a [`calm`] cluster.
pub const STALL: Duration = Duration::from_millis(2_500);
