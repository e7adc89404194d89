//! Brings batches into the log, here or at the leader, and repeats them until their fate is known.

use core::time::Duration;
use std::sync::Arc;

use blockraft_driver::forwarding::{Route, answer_of};
use blockraft_driver::{Committed, ProposeError};
use blockraft_frames::node::{ForwardResult, NotProposed};
use blockraft_peers::Repeat;
use blockraft_types::Term;
use bytes::Bytes;
use tokio::time::{Instant, sleep};

use crate::app::App;
use crate::running::{RETRY_PAUSE, Running};
use crate::writes::{Outgoing, Writes};

/// Sends one batch at a time. The commands that arrive meanwhile form the next batch.
pub(crate) async fn propose_batches<A: App>(running: Arc<Running<A>>, writes: Arc<Writes<A::Reply>>) {
    let (mut roles, mut has_many_callers) = (running.roles.clone(), false);
    roles.mark_changed();
    loop {
        writes.any_queued().await;
        if has_many_callers {
            // The first caller's wake-up runs this task ahead of the other callers, whose commands should share the batch.
            tokio::task::yield_now().await;
        }
        // A member that was away might get its own batch within a snapshot, and so without the replies.
        if roles.borrow_and_update().has_changed() || running.transfers.offer.borrow().is_some() {
            running.catch_up().await;
        }
        let Some(Outgoing { sequence, body, commands, time_needed, settled }) = writes.begin(Instant::now()) else {
            continue;
        };
        has_many_callers = 1 < commands;
        tokio::select! {
            biased;
            _ = settled => {}
            refusal = send_until_refused(&running, &body, time_needed, || writes.is_awaited(sequence)) => {
                match refusal {
                    Some(reason) => writes.refused(sequence, reason == NotProposed::Overloaded),
                    None => writes.forget(sequence),
                }
                roles.mark_changed();
                sleep(RETRY_PAUSE).await;
            }
        }
    }
}

/// Returns the reason if no log will ever execute the batch, which isn't repeated within `time_needed`.
///
/// Returns `None` once the batch causes no further work here: it is applied, or it is in doubt and no longer
/// `is_awaited`, and this member has caught up.
pub(crate) async fn send_until_refused<A: App>(
    running: &Running<A>,
    body: &Bytes,
    time_needed: Duration,
    is_awaited: impl Fn() -> bool,
) -> Option<NotProposed> {
    let (mut is_in_doubt, mut resend_after) = (false, FIRST_RESEND_AFTER.max(time_needed));
    loop {
        let result = match Route::of(running.driver.node(), running.role()) {
            Route::Here { term } => result_of(running.driver.propose_in(term, body.clone()).await),
            Route::To { leader, term } => {
                let forward = running.requests.forward(leader, term, body.clone(), Repeat::Safe, ());
                let answer = running.requests.response_within(leader, resend_after, forward).await;
                if answer.is_none() {
                    resend_after = resend_after.saturating_mul(2);
                }
                answer.and_then(Result::ok).unwrap_or(ForwardResult::Unknown)
            }
            Route::Nowhere => ForwardResult::NotProposed { reason: NotProposed::NotLeader, leader: None },
        };
        match result {
            ForwardResult::Committed { position, .. } => {
                let _stop_is_reported_elsewhere = running.driver.wait_applied(position.index).await;
                return None;
            }
            ForwardResult::Unknown => is_in_doubt = true,
            ForwardResult::NotProposed { reason, .. } if !is_in_doubt => return Some(reason),
            ForwardResult::NotProposed { .. } => {}
        }
        sleep(RETRY_PAUSE).await;
        if !is_awaited() {
            running.catch_up().await;
            return None;
        }
    }
}

/// Proposes another member's batch. That member computes the replies, so the answer doesn't wait for this one's `apply`.
pub(crate) async fn propose_forwarded<A: App>(running: &Running<A>, term: Term, body: Bytes) -> ForwardResult {
    result_of(running.driver.commit_in(term, body).await)
}

fn result_of(proposed: Result<Committed<()>, ProposeError>) -> ForwardResult {
    match proposed {
        Ok(committed) => ForwardResult::Committed { position: committed.position, outcomes: Bytes::new() },
        Err(error) => answer_of(error),
    }
}

/// The time after which a forward counts as lost. It doubles with each loss, so that repetitions don't fill a slow link.
const FIRST_RESEND_AFTER: Duration = Duration::from_secs(1);
