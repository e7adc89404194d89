//! Brings batches into the log, here or at the leader, and repeats them until their fate is known.

use core::time::Duration;
use std::sync::Arc;

use blockraft_driver::forwarding::{Route, answer_of};
use blockraft_frames::node::ForwardResult;
use blockraft_peers::Repeat;
use blockraft_types::Term;
use bytes::Bytes;
use tokio::time::sleep;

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
        let Some(Outgoing { sequence, body, commands, settled }) = writes.begin() else { continue };
        has_many_callers = 1 < commands;
        tokio::select! {
            biased;
            _ = settled => {}
            () = send_until_refused(&running, &body) => {
                writes.withdraw(sequence);
                roles.mark_changed();
                sleep(RETRY_PAUSE).await;
            }
        }
    }
}

/// Returns only if no log will ever execute the batch.
pub(crate) async fn send_until_refused<A: App>(running: &Running<A>, body: &Bytes) {
    let (mut is_in_doubt, mut patience) = (false, FIRST_PATIENCE);
    loop {
        let result = match Route::of(running.driver.node(), running.role()) {
            Route::Here { term } => Some(propose(running, term, body.clone()).await),
            Route::To { leader, term } => {
                let forward = running.requests.forward(leader, term, body.clone(), Repeat::Safe, ());
                let answer = running.requests.response_within(leader, patience, forward).await;
                if answer.is_none() {
                    patience *= 2;
                }
                Some(answer.and_then(Result::ok).unwrap_or(ForwardResult::Unknown))
            }
            Route::Nowhere => None,
        };
        match result {
            Some(ForwardResult::Committed { .. }) => return core::future::pending().await,
            Some(ForwardResult::Unknown) => is_in_doubt = true,
            Some(ForwardResult::NotProposed { .. }) | None if !is_in_doubt => return,
            Some(ForwardResult::NotProposed { .. }) | None => {}
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Proposes a batch of any member at this member.
pub(crate) async fn propose<A: App>(running: &Running<A>, term: Term, body: Bytes) -> ForwardResult {
    match running.driver.propose_in(term, body).await {
        Ok(committed) => ForwardResult::Committed { position: committed.position, outcomes: Bytes::new() },
        Err(error) => answer_of(error),
    }
}

/// Batches of one member that are under way at the same time.
pub(crate) const BATCHES_MAX: usize = 2;

/// The time after which a forward counts as lost. It doubles with each loss, so that repetitions don't fill a slow link.
const FIRST_PATIENCE: Duration = Duration::from_secs(1);
