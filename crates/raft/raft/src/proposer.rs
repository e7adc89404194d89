//! Proposes batches, locally or by forwarding them to the leader, and retries them until their outcome is known.

use core::time::Duration;
use std::sync::Arc;

use blockraft_driver::forwarding::{ForwardRoute, forward_result_of};
use blockraft_driver::{CommittedProposal, ProposeError, RoleStatus};
use blockraft_peers::RetrySafety;
use blockraft_types::Term;
use blockraft_types::frames::node::{ForwardResult, ProposalRejection};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::admission::BATCHES_MAX;
use crate::admission::backlog::{BacklogSample, sample_interval};
use crate::app::App;
use crate::message::Message;
use crate::requests::horizon::RetentionHorizon;
use crate::running_member::{RETRY_PAUSE, RunningMember};
use crate::tasks::ScopedTasks;
use crate::writes::{OutgoingBatch, WriteQueue};

/// Starts one sender task for each batch that may be in flight, and the task that reports the backlog.
pub(crate) fn spawn_proposers<A: App>(
    tasks: &ScopedTasks,
    running: &Arc<RunningMember<A>>,
    writes: &Arc<WriteQueue<A::Reply>>,
) {
    let mut roles = running.roles.clone();
    roles.mark_changed();
    let roles = Arc::new(Mutex::new(roles));
    let horizon = Arc::new(Mutex::new(RetentionHorizon::new(running.request_timeout)));
    for _ in 0..BATCHES_MAX {
        tasks.spawn(propose_batches(Arc::clone(running), Arc::clone(writes), Arc::clone(&roles), Arc::clone(&horizon)));
    }
    tasks.spawn(report_backlog(Arc::clone(running), Arc::clone(writes), horizon));
}

/// Sends one batch at a time. The commands that arrive meanwhile form the next batch.
///
/// All sender tasks share `roles`. It stays marked as changed until one of them has caught up with the log after the
/// latest role change.
async fn propose_batches<A: App>(
    running: Arc<RunningMember<A>>,
    writes: Arc<WriteQueue<A::Reply>>,
    roles: Arc<Mutex<watch::Receiver<RoleStatus>>>,
    horizon: Arc<Mutex<RetentionHorizon>>,
) {
    let mut has_many_callers = false;
    let mut back_off = BackOff::default();
    loop {
        writes.any_admitted().await;
        if has_many_callers {
            // Yield so that the other callers can add their commands to this batch. Otherwise this task, woken by the
            // first caller, would run before them.
            tokio::task::yield_now().await;
        }
        // After a role change or a snapshot offer, catch up before proposing. Otherwise this member's batch might come
        // back to it inside a snapshot, which doesn't produce the replies.
        if roles.lock().borrow().has_changed() || running.transfers.offer.borrow().is_some() {
            let mut present = running.roles.clone();
            present.mark_unchanged();
            running.catch_up().await;
            *roles.lock() = present;
        }
        if let Some(refusal) = running.refusal_of_puts() {
            writes.refuse_puts(&refusal);
        }
        let horizon = (running.health.versions.protocol() >= 2).then(|| horizon.lock().index());
        let outgoing = writes.begin(Instant::now(), horizon);
        let Some(OutgoingBatch { sequence, body, commands, time_needed, settled }) = outgoing else {
            continue;
        };
        has_many_callers = commands > 1;
        tokio::select! {
            biased;
            _ = settled => back_off = BackOff::default(),
            refusal = send_until_refused(&running, &body, time_needed, || writes.is_awaited(sequence)) => {
                match refusal {
                    Some(reason) => writes.refused(sequence, reason == ProposalRejection::Overloaded),
                    None => writes.forget(sequence),
                }
                roles.lock().mark_changed();
                back_off.wait(&running, refusal).await;
                writes.resume();
            }
        }
    }
}

/// Periodically measures this member's backlog of committed but unapplied commands, and reports it to the other members
/// while this member is busy. Also advances the retention horizon for request ids.
async fn report_backlog<A: App>(
    running: Arc<RunningMember<A>>,
    writes: Arc<WriteQueue<A::Reply>>,
    horizon: Arc<Mutex<RetentionHorizon>>,
) {
    let own = running.driver.node();
    let status = running.driver.watch_status();
    loop {
        let membership = running.membership();
        let committed = status.borrow().commit_index();
        let progress = BacklogSample { committed, applied: running.driver.applied_index(), membership: &membership };
        horizon.lock().advance(progress.applied);
        if let Some(report) = writes.sample(progress).filter(|_| membership.voters.contains_key(&own)) {
            for (node, _) in membership.members().filter(|(node, _)| *node != own) {
                Message::Backlog(report).send(node, running.transport.as_ref());
            }
        }
        sleep(sample_interval(running.request_timeout)).await;
    }
}

/// Sends a batch, with retries. Returns the reason if the batch will never be executed. A forwarded batch gets at least
/// `time_needed` before it is sent again.
///
/// Returns `None` once the batch causes no further work here: it is applied, or its outcome is unknown and no longer
/// `is_awaited`, and this member has caught up.
pub(crate) async fn send_until_refused<A: App>(
    running: &RunningMember<A>,
    body: &Bytes,
    time_needed: Duration,
    is_awaited: impl Fn() -> bool,
) -> Option<ProposalRejection> {
    let mut is_in_doubt = false;
    let mut resend_after = FIRST_RESEND_AFTER.max(time_needed);
    let mut back_off = BackOff::default();
    loop {
        let result = match ForwardRoute::of(running.driver.node(), running.role()) {
            ForwardRoute::Here { term } => result_of(running.driver.propose_in(term, body.clone()).await),
            ForwardRoute::To { leader, term } => {
                let forward = running.requests.forward(leader, term, body.clone(), RetrySafety::Safe, ());
                let response = running.requests.response_within(leader, resend_after, forward).await;
                if response.is_none() {
                    resend_after = resend_after.saturating_mul(2);
                }
                response.and_then(Result::ok).unwrap_or(ForwardResult::Unknown)
            }
            ForwardRoute::Nowhere => ForwardResult::NotProposed { reason: ProposalRejection::NotLeader, leader: None },
        };
        let refusal = match result {
            ForwardResult::Committed { position, .. } => {
                let _stop_is_reported_elsewhere = running.driver.wait_applied(position.index).await;
                return None;
            }
            ForwardResult::Unknown => {
                is_in_doubt = true;
                None
            }
            ForwardResult::NotProposed { reason, .. } if !is_in_doubt => return Some(reason),
            ForwardResult::NotProposed { reason, .. } => Some(reason),
        };
        back_off.wait(running, refusal).await;
        if !is_awaited() {
            running.catch_up().await;
            return None;
        }
    }
}

/// Proposes another member's batch. That member computes the replies, so the response doesn't wait for this member's
/// `apply`.
pub(crate) async fn propose_forwarded<A: App>(running: &RunningMember<A>, term: Term, body: Bytes) -> ForwardResult {
    result_of(running.driver.commit_in(term, body).await)
}

fn result_of(proposed: Result<CommittedProposal<()>, ProposeError>) -> ForwardResult {
    match proposed {
        Ok(committed) => ForwardResult::Committed { position: committed.position, outcomes: Bytes::new() },
        Err(error) => forward_result_of(error),
    }
}

/// The pause before a batch is sent again. It doubles while the leader refuses batches as overloaded, since each
/// attempt resends the entire batch.
#[derive(Default)]
struct BackOff(Duration);

impl BackOff {
    async fn wait<A: App>(&mut self, running: &RunningMember<A>, refusal: Option<ProposalRejection>) {
        let longest = if refusal == Some(ProposalRejection::Overloaded) { BACK_OFF_MAX } else { RETRY_PAUSE };
        // Cap the pause, so that a waiting command gets several attempts before its timeout.
        self.0 = (2 * self.0).min(longest).min(running.request_timeout / 4).max(RETRY_PAUSE);
        let mut roles = running.roles.clone();
        roles.mark_unchanged();
        sleep(RETRY_PAUSE).await;
        if self.0 > RETRY_PAUSE {
            let _new_leader_or_due = timeout(self.0.saturating_sub(RETRY_PAUSE), roles.changed()).await;
        }
    }
}

const BACK_OFF_MAX: Duration = Duration::from_secs(1);

/// The initial time after which a batch forwarded to the leader is presumed lost. It doubles with each loss, so that
/// retries don't saturate a slow link.
const FIRST_RESEND_AFTER: Duration = Duration::from_secs(1);
