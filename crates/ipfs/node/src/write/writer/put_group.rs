//! Puts of several blocks from one caller.
//!
//! Small blocks are processed in groups, which share one catalog lookup, one write permit and one timer. A group splits
//! where some blocks would delay the others: into new and present blocks, and into those with and without a payload to
//! replicate. The puts continue individually if a block is slow to reach its quorum, or if the first log entry doesn't
//! decide their outcome.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::{Block, Multihash};
use blockraft_node_core::member::freshness::MonotonicTime;
use blockraft_node_core::member::pacing::rounds::SMALL_BYTES_MAX;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_node_core::member::write_machine::{
    CommandOutcome, CompletedWrite, LocalCopyState, WriteMachine, WriteStep,
};
use blockraft_types::RequestId;
use blockraft_types::frames::node::ProposalRejection;
use futures::future::{BoxFuture, join, join_all};
use futures::{FutureExt, StreamExt, stream};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

use super::{
    CommandWriter, LATE, OpenPut, PayloadRetentionGuard, PutRequest, QueuedWrite, STOPPED, not_proposed, submission,
};
use crate::read::reader::BlockReader;
use crate::read_response::Written;
use crate::write::rounds::WriteRoundGuard;

/// The maximum number of concurrent operations of one call. Small and large puts count separately.
///
/// An upload makes many calls at once, so with a higher limit it would leave no capacity for other writers.
pub(crate) const CONCURRENCY_MAX: usize = 64;

/// The maximum time that the puts of a group wait for each other's blocks to reach a quorum, before continuing
/// individually.
const TOGETHER_TIME_MAX: Duration = Duration::from_millis(100);

/// One block of a `put_many` call.
struct PutItem {
    /// The block's index in the caller's list.
    index: usize,
    request_id: Option<RequestId>,
    block: Block,
}

/// A group of puts that have their write permit. Either all of them replicate a payload before their log entry, or none
/// does.
#[derive(Default)]
struct AdmittedPuts {
    items: Vec<PutItem>,
    /// For each of `items`, its write state machine and that machine's next step.
    machines: Vec<(WriteMachine, WriteStep)>,
}

/// The result of the put with this [index](PutItem::index).
type PutReply = (usize, Result<Written, WriteError>);

impl CommandWriter {
    /// Puts blocks concurrently, the first as `request_id` and the others with the following request ids.
    pub(crate) fn put_many<'a>(
        &'a self,
        reader: &'a BlockReader,
        request_id: Option<RequestId>,
        blocks: Vec<Block>,
    ) -> BoxFuture<'a, Vec<Result<Written, WriteError>>> {
        Box::pin(async move {
            if let [block] = blocks.as_slice() {
                return vec![self.put(reader, request_id, block.clone()).await];
            }
            let item = |(index, block): (usize, Block)| PutItem {
                index,
                request_id: request_id.map(|request_id| request_id.plus(index as u64)),
                block,
            };
            // Keep a block that exceeds the node's size limit out of the groups, so that its refusal doesn't affect
            // other blocks.
            let is_small = |length: usize| length <= SMALL_BYTES_MAX && self.limits.blocks.check(length as u64).is_ok();
            let (small, long): (Vec<PutItem>, Vec<PutItem>) =
                blocks.into_iter().enumerate().map(item).partition(|item| is_small(item.block.bytes().len()));
            let mut replies = both(self.put_small(reader, small), self.put_each(reader, long)).await;
            replies.sort_by_key(|(index, _)| *index);
            replies.into_iter().map(|(_, result)| result).collect()
        })
    }

    /// Puts each block individually, without grouping.
    async fn put_each(&self, reader: &BlockReader, items: Vec<PutItem>) -> Vec<PutReply> {
        if items.is_empty() {
            return Vec::new();
        }
        let put =
            |PutItem { index, request_id, block }| async move { (index, self.put(reader, request_id, block).await) };
        stream::iter(items).map(put).buffered(CONCURRENCY_MAX).collect().await
    }

    /// Puts small blocks in consecutive groups, each of which fits the node's limits.
    async fn put_small(&self, reader: &BlockReader, items: Vec<PutItem>) -> Vec<PutReply> {
        let fitting = self.limits.puts_max.min(self.limits.put_bytes_max as usize / SMALL_BYTES_MAX);
        let mut replies = Vec::with_capacity(items.len());
        let mut items = items.into_iter();
        while !items.as_slice().is_empty() {
            if let Err(error) = self.pass_fences().await {
                replies.extend(refused(items.as_slice(), &error));
                break;
            }
            let mut new: Vec<PutItem> = items.by_ref().take(fitting.clamp(1, CONCURRENCY_MAX)).collect();
            let mut seen = reader.sees_each(&names(&new)).into_iter();
            let present: Vec<PutItem> = new.extract_if(.., |_| seen.next() == Some(true)).collect();
            replies.extend(if present.is_empty() {
                self.put_group(reader, new, Vec::new(), Instant::now()).await
            } else {
                // Box this rarer case, so that it doesn't enlarge the future of every call.
                let new = self.put_group(reader, new, Vec::new(), Instant::now());
                Box::pin(both(new, self.put_present(reader, present))).await
            });
        }
        replies
    }

    async fn put_present(&self, reader: &BlockReader, items: Vec<PutItem>) -> Vec<PutReply> {
        // Without a session, a put of a present block needs only a read index and no log entry, so don't group such
        // puts.
        if items.iter().any(|item| item.request_id.is_none()) {
            return self.put_each(reader, items).await;
        }
        let begun = Instant::now();
        let copies = reader.check_copies(&names(&items)).await;
        self.put_group(reader, items, copies, begun).await
    }

    /// Acquires one write permit for a group of puts, and performs them. `copies` has the state of each block's local
    /// copy, and is empty if the blocks are new.
    async fn put_group(
        &self,
        reader: &BlockReader,
        items: Vec<PutItem>,
        copies: Vec<LocalCopyState>,
        begun: Instant,
    ) -> Vec<PutReply> {
        let Some(longest) = items.iter().map(|item| item.block.bytes().len()).max() else { return Vec::new() };
        let bytes: usize = items.iter().map(|item| item.block.bytes().len().max(1)).sum();
        // Choose the maximum size of a block that is inlined in the log, counting the group's other puts as load that
        // is already in flight.
        let inline_bytes_max = self.inline_bytes_max_beside(items.len() - 1, bytes - longest);
        let waiting_since = Instant::now();
        let _permit = match self.admit_puts(reader, items.len() as u32, bytes as u32).await {
            Ok(write_permit) => write_permit,
            Err(error) => return refused(&items, &error),
        };
        self.put_timer.permit_wait.end_many(waiting_since, items.len());
        let now = self.now();
        let mut copies = copies.into_iter();
        let mut direct = AdmittedPuts::default();
        let mut spreading = AdmittedPuts::default();
        for item in items {
            let copy = copies.next();
            let (mut machine, _step) =
                WriteMachine::put(item.request_id, item.block.clone(), copy.is_some(), &self.limits);
            let _admit = copy.map(|copy| machine.checked(copy));
            machine.divert_above(inline_bytes_max);
            let step = machine.admitted(now);
            let part = if matches!(step, WriteStep::Spread(_)) { &mut spreading } else { &mut direct };
            part.items.push(item);
            part.machines.push((machine, step));
        }
        both(self.put_part(reader, direct, now, begun), self.put_part(reader, spreading, now, begun)).await
    }

    /// Performs the remaining steps of a group of puts that have their write permit.
    async fn put_part(
        &self,
        reader: &BlockReader,
        part: AdmittedPuts,
        admitted: MonotonicTime,
        begun: Instant,
    ) -> Vec<PutReply> {
        let AdmittedPuts { items, mut machines } = part;
        if items.is_empty() {
            return Vec::new();
        }
        // Keep `_round` and `_hold` until the puts have finished: dropping them ends this group's part in the write
        // round, and lets the data plane release the payloads.
        let (_round, _hold, mut open) = self.replicate_group(&mut machines).await;
        if !machines.iter().any(|(_, step)| matches!(step, WriteStep::Spread(_))) {
            self.submit_group(&mut machines, &items).await;
        }
        let responses: Vec<_> = if machines.iter().all(|(_, step)| matches!(step, WriteStep::Respond(_))) {
            let response = |(_, step)| if let WriteStep::Respond(response) = step { Some(response) } else { None };
            machines.into_iter().filter_map(response).map(|response| self.unless_superseded(response)).collect()
        } else {
            let mut open = open.iter_mut();
            let rest = machines.into_iter().zip(&items);
            join_all(rest.map(|(machine, PutItem { block, .. })| {
                self.go_on(machine, open.next(), PutRequest { block, reader, queued: None }, admitted)
            }))
            .await
        };
        self.put_timer.put.end_many(begun, responses.iter().flatten().count());
        items
            .iter()
            .zip(responses)
            .map(|(item, response)| (item.index, response.map(|done| done.settled.into())))
            .collect()
    }

    /// Starts replicating the blocks of a group, and advances the state machines of the puts that finish within a short
    /// wait.
    async fn replicate_group(
        &self,
        machines: &mut [(WriteMachine, WriteStep)],
    ) -> (Option<Arc<WriteRoundGuard>>, Option<PayloadRetentionGuard<'_>>, Vec<OpenPut<'_>>) {
        if !machines.iter().all(|(_, step)| matches!(step, WriteStep::Spread(_))) {
            return (None, None, Vec::new());
        }
        let begun = Instant::now();
        let round = self.transfers.join(machines.len()).await;
        let block = |(_, step): &(WriteMachine, WriteStep)| match step {
            WriteStep::Spread(block) => Some(block.clone()),
            _ => None,
        };
        let (hold, mut open) = self.open_puts(machines.iter().filter_map(block).collect(), round.as_deref());
        let mut outcomes = Vec::with_capacity(open.len());
        let all = async {
            for put in &mut open {
                outcomes.push(put.outcome().await);
            }
        };
        let _all_or_late = timeout(TOGETHER_TIME_MAX.min(self.limits.request_timeout / 8), all).await;
        self.put_timer.copies.end_many(begun, outcomes.len());
        let view = self.view();
        for ((machine, step), outcome) in machines.iter_mut().zip(outcomes) {
            *step = machine.spread(outcome, if outcome.is_some() { view } else { self.stopping() });
        }
        (round, Some(hold), open)
    }

    /// Runs the remaining steps of one put, independently of its group. `open` is the put's handle in the data plane,
    /// if the group has replicated its blocks.
    async fn go_on(
        &self,
        (mut machine, mut step): (WriteMachine, WriteStep),
        open: Option<&mut OpenPut<'_>>,
        put: PutRequest<'_>,
        admitted: MonotonicTime,
    ) -> Result<CompletedWrite, WriteError> {
        if let (WriteStep::Spread(_), Some(open)) = (&step, open) {
            let (outcome, view) = self.spread(open, put.block.multihash(), self.instant(admitted)).await;
            self.put_timer.copies.end(self.instant(admitted));
            step = machine.spread(outcome, view);
        }
        self.follow((machine, step), Some(put)).await
    }

    /// Submits the commands of all puts that are ready for their log entry, and advances their state machines with the
    /// outcomes.
    async fn submit_group(&self, machines: &mut [(WriteMachine, WriteStep)], items: &[PutItem]) {
        let begun = Instant::now();
        let command = |((_, step), item): (&(WriteMachine, WriteStep), &PutItem)| match step {
            WriteStep::Submit(request) => Some(submission(request.clone(), Some(&item.block))),
            _ => None,
        };
        let (submissions, awaited) = machines.iter().zip(items).filter_map(command).unzip();
        let mut submitting: Vec<_> =
            machines.iter_mut().filter(|(_, step)| matches!(step, WriteStep::Submit(_))).collect();
        let Some(deadline) = submitting.iter().map(|(machine, _)| self.instant(machine.deadline())).max() else {
            return;
        };
        let outcomes = self.outcomes_of(submissions, awaited, deadline).await;
        self.put_timer.entry.end_many(begun, outcomes.len());
        let view = if self.commands.is_closed() || outcomes.contains(&STOPPED) { self.stopping() } else { self.view() };
        for ((machine, step), outcome) in submitting.iter_mut().zip(outcomes) {
            *step = machine.submitted(outcome, view);
        }
    }

    /// Adds commands to the next batch, and waits for their outcomes.
    async fn outcomes_of(
        &self,
        submissions: Vec<QueuedWrite>,
        mut awaited: Vec<oneshot::Receiver<CommandOutcome>>,
        deadline: Instant,
    ) -> Vec<CommandOutcome> {
        let permits = match timeout_at(deadline, self.commands.reserve_many(submissions.len())).await {
            Ok(Ok(permits)) => permits,
            Ok(Err(_)) => return vec![not_proposed(ProposalRejection::Stopping); submissions.len()],
            Err(_) => return vec![not_proposed(ProposalRejection::Overloaded); submissions.len()],
        };
        permits.zip(submissions).for_each(|(permit, submission)| permit.send(submission));
        let mut outcomes = Vec::with_capacity(awaited.len());
        let all = async {
            for outcome in &mut awaited {
                outcomes.push(outcome.await.unwrap_or(STOPPED));
            }
        };
        let _all_or_late = timeout_at(deadline, all).await;
        // After a timeout, still collect the outcomes that have arrived: a later entry may be decided while an earlier
        // one is in flight.
        let late = awaited.iter_mut().skip(outcomes.len()).map(|outcome| outcome.try_recv().unwrap_or(LATE));
        outcomes.extend(late);
        outcomes
    }
}

/// Runs two sets of puts concurrently. An `async fn` would store each future twice.
fn both(
    one: impl Future<Output = Vec<PutReply>>,
    other: impl Future<Output = Vec<PutReply>>,
) -> impl Future<Output = Vec<PutReply>> {
    join(one, other).map(|(mut replies, others)| {
        replies.extend(others);
        replies
    })
}

fn names(items: &[PutItem]) -> Vec<Multihash> {
    items.iter().map(|item| *item.block.multihash()).collect()
}

fn refused(items: &[PutItem], error: &WriteError) -> Vec<PutReply> {
    items.iter().map(|item| (item.index, Err(error.clone()))).collect()
}
