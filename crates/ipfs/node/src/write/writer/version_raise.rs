//! Raises the cluster version before any other command of this node enters the log.
//!
//! New, restored and old clusters all start below the newest version, and replay their logs under the stored version's
//! rules. Only a log entry may raise it, because members that stopped at different positions would otherwise diverge. A
//! quorum is enough: every release that may connect knows the newest version.

use core::time::Duration;
use std::sync::Arc;

use blockraft_catalog::batch::{BatchBuilder, BatchLimits};
use blockraft_catalog::{ClusterVersion, Request, RequestCommand};
use blockraft_node_core::member::forwarding::BatchOutcome;
use blockraft_node_core::member::write_batch::QueuedCommand;
use blockraft_peers::RetrySafety;
use blockraft_types::Role;
use blockraft_types::frames::node::ProposalRejection;
use bytes::Bytes;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::peers::proposer::BatchProposer;
use crate::runtime;

/// Raises the cluster version to the newest one, and returns once that is committed or the queue is closed. Meanwhile,
/// commands wait in `gathered` and in the queue.
///
/// A leader proposes the raise at once. Another node proposes it only if a command is waiting, since the leader may run
/// release 0.7.0, or this node may be behind. After a failure, the waiting commands are refused through `tell`, and
/// retry until their timeouts.
pub(super) async fn raise_version<T>(
    queue: &mut mpsc::Receiver<QueuedCommand<T>>,
    gathered: &mut Vec<QueuedCommand<T>>,
    tell: fn(Vec<T>, &BatchOutcome),
    proposer: &BatchProposer,
    limits: BatchLimits,
) {
    let mut roles = proposer.requests.driver().roles();
    let permits = Arc::new(Semaphore::new(1));
    let mut next_warning = Instant::now();
    while !proposer.has_newest_version() {
        let leads = roles.borrow_and_update().role == Role::Leader;
        if !leads && gathered.is_empty() {
            tokio::select! {
                biased;
                submission = queue.recv() => match submission {
                    Some(submission) => gathered.push(submission),
                    None => return,
                },
                Ok(()) = runtime::ordered(roles.changed()) => {}
            }
            continue;
        }
        let permit = Arc::clone(&permits).acquire_owned().await.expect("the semaphore is never closed");
        let refusal = match proposer.commit(raise(limits), &[], RetrySafety::Safe, permit).await {
            BatchOutcome::Committed { .. } => return info!("all_members_upgraded"),
            // A leader that runs 0.7.0 refuses to raise the version until all members are connected, so treat its
            // refusal as temporary.
            BatchOutcome::NotProposed { reason: ProposalRejection::Invalid, leader } => {
                if Instant::now() >= next_warning {
                    next_warning = Instant::now() + WARNING_PERIOD;
                    warn!(member = leader.map(|leader| leader.0), "upgrade_waits_for_member");
                }
                BatchOutcome::NotProposed { reason: ProposalRejection::Transferring, leader }
            }
            refusal @ BatchOutcome::NotProposed { .. } => refusal,
            // Only the version raise has an unknown outcome. The waiting commands certainly weren't sent, so report
            // that to their callers.
            BatchOutcome::Unknown { .. } => BatchOutcome::unsent(roles.borrow().leader),
        };
        gathered.extend(core::iter::from_fn(|| queue.try_recv().ok()));
        tell(gathered.drain(..).map(|submission| submission.requester).collect(), &refusal);
        if leads {
            sleep(RETRY_PAUSE).await;
        }
    }
}

fn raise(limits: BatchLimits) -> Bytes {
    const {
        assert!(
            matches!(ClusterVersion::NEWEST, ClusterVersion::Denylists),
            "0.7.0 can't apply a newer version: raise to it only once the wire version of every member allows it"
        );
    };
    let mut batch = BatchBuilder::new(limits);
    let command = RequestCommand::RaiseVersion(ClusterVersion::NEWEST).into();
    batch.push(Request { request_id: None, command }).expect("a short command fits into an empty batch");
    batch.finish()
}

const RETRY_PAUSE: Duration = Duration::from_millis(100);

const WARNING_PERIOD: Duration = Duration::from_secs(60);
