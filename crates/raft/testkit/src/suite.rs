//! The checks of [`cluster_suite!`](crate::cluster_suite).

mod cluster;
mod wiring;

use core::time::Duration;
use std::sync::Arc;

use blockraft_raft::{COMMAND_BYTES_MAX, NodeId, RaftConfig};
use blockraft_transport::suite::Fixture;

use crate::addresses::placeholder;
use crate::suite::cluster::{TEST_TIMEOUT, TestCluster, until};

/// Generates tests that run complete `RaftNode`s over a transport, in real time.
///
/// The argument is an expression that creates a [`Fixture`], as for `transport_suite!`. It is evaluated once per test,
/// within a tokio runtime. The tests cover bootstrap, a leader that is cut off in one or both directions, a restart at
/// a new address, the largest command, and a snapshot for a new member. Links are cut above the transport, whose
/// connections stay open.
///
/// ```
/// # use std::{sync::Arc, time::Duration};
/// use blockraft_transport::suite::{Fixture, StartedTransport};
/// use blockraft_transport::{Network, Peer};
///
/// struct InProcess(Network);
///
/// #[async_trait::async_trait]
/// impl Fixture for InProcess {
///     async fn start(&self, peer: Peer) -> StartedTransport {
///         StartedTransport { transport: Arc::new(self.0.endpoint(peer)), address: self.0.address() }
///     }
///     async fn sleep(&self, time: Duration) {
///         tokio::time::sleep(time).await;
///     }
/// }
///
/// blockraft_testkit::cluster_suite!(InProcess(Network::new()));
/// ```
#[macro_export]
macro_rules! cluster_suite {
    ($fixture:expr) => {
        $crate::cluster_suite!(@check $fixture;
            a_group_forms_and_carries_the_largest_command,
            a_leader_that_is_cut_off_is_replaced_and_catches_up,
            a_leader_that_hears_nobody_is_replaced_and_catches_up,
            a_restarted_member_catches_up,
            a_new_member_gets_a_snapshot
        );
    };
    (@check $fixture:expr; $($check:ident),*) => {
        $(
            #[test]
            fn $check() {
                $crate::internal::suite::block_on(async {
                    $crate::internal::suite::$check(::std::sync::Arc::new($fixture)).await
                });
            }
        )*
    };
}

/// Runs a check on its own runtime, with a timeout.
pub fn block_on(check: impl Future<Output = ()>) {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a test can start a runtime");
    runtime.block_on(async {
        tokio::time::timeout(3 * TEST_TIMEOUT, check).await.expect("every transport call must return");
    });
}

/// Three members form a group and commit the largest command through a follower.
pub async fn a_group_forms_and_carries_the_largest_command(fixture: Arc<dyn Fixture>) {
    // Use a long election timeout: all members share one thread, which is slow to copy and hash the command in an
    // unoptimised build.
    let mut cluster = TestCluster::form(fixture, 3, config(Duration::from_secs(1))).await;
    let [_, follower, _] = cluster.leader_first().await;
    // Subtract the four bytes that encode the string's length.
    cluster.write(follower, COMMAND_BYTES_MAX - 4).await;
    cluster.finish().await;
}

/// Failover works when the leader's links are cut in both directions.
pub async fn a_leader_that_is_cut_off_is_replaced_and_catches_up(fixture: Arc<dyn Fixture>) {
    replace_leader(fixture, |leader, other| vec![(leader, other), (other, leader)]).await;
}

/// Failover works when the leader can send but not receive.
pub async fn a_leader_that_hears_nobody_is_replaced_and_catches_up(fixture: Arc<dyn Fixture>) {
    replace_leader(fixture, |leader, other| vec![(other, leader)]).await;
}

async fn replace_leader(fixture: Arc<dyn Fixture>, links: fn(NodeId, NodeId) -> Vec<(NodeId, NodeId)>) {
    let mut cluster = TestCluster::form(fixture, 3, config(ELECTION)).await;
    let [leader, second, third] = cluster.leader_first().await;
    cluster.wiring.lock().cut = [links(leader, second), links(leader, third)].concat();
    cluster.write(second, 10).await;
    cluster.write(third, 10).await;
    let stale = cluster.node(leader).read_stale(|texts| texts.all.len()).await.expect("the old leader runs");
    assert!(stale <= cluster.written.len() - 2, "a command was replicated across a network partition");
    cluster.wiring.lock().cut.clear();
    cluster.finish().await;
}

/// A member reconnects after a restart, and receives the commands that it missed.
pub async fn a_restarted_member_catches_up(fixture: Arc<dyn Fixture>) {
    let mut cluster = TestCluster::form(fixture, 3, config(ELECTION)).await;
    // Restart both the lowest and the highest id, since a transport may treat the two ends of a connection differently
    // by id.
    for id in [NodeId(1), NodeId(3)] {
        cluster.stop(id).await;
        cluster.write(NodeId(2), 10).await;
        cluster.start(id, 3).await;
    }
    cluster.finish().await;
}

/// A member that joins after log compaction receives a snapshot.
pub async fn a_new_member_gets_a_snapshot(fixture: Arc<dyn Fixture>) {
    let mut cluster = TestCluster::form(fixture, 1, config(ELECTION).with_max_log_entries(16)).await;
    let old = NodeId(1);
    let new = NodeId(2);
    for _ in 0..32 {
        cluster.write(old, 32 << 10).await;
    }
    until("the log is compacted", || (cluster.node(old).stats().log_size < 32).then_some(())).await;
    cluster.start(new, 2).await;
    let added = tokio::time::timeout(TEST_TIMEOUT, cluster.node(old).add_member(new, placeholder(new))).await;
    added.expect("the bulk lane carries the snapshot").expect("the new member is reached");
    assert!(cluster.node(new).read(|texts| texts.was_restored).await.expect("the new member serves"));
    cluster.finish().await;
}

fn config(election: Duration) -> RaftConfig {
    RaftConfig::default()
        .with_election_timeout_min(election)
        .with_election_timeout_max(2 * election)
        .with_request_timeout(TEST_TIMEOUT)
}

const ELECTION: Duration = Duration::from_millis(300);

#[cfg(test)]
mod tests;
