//! Puts of several blocks from one caller.
//!
//! New small blocks all take the same steps. They take these steps together, with one look-up, one admission and one
//! timer. A put that isn't settled by its first entry goes on alone.

use std::sync::Arc;

use blockraft_blocks::{Block, Multihash};
use blockraft_catalog::AnyRequest;
use blockraft_exchange::Input;
use blockraft_exchange::effect::PutFailure;
use blockraft_member::config::NodeLimits;
use blockraft_member::write_course::{CommandFate, Step, WriteCourse};
use blockraft_member::write_error::WriteError;
use blockraft_types::Turn;
use blockraft_wire::node::NotProposed;
use futures::future::join_all;
use futures::{StreamExt, stream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::{LATE, OpenPut, Put, Room, STOPPED, Submission, Writer, not_proposed};
use crate::answer::Written;
use crate::reader::Reader;
use crate::rounds::{Round, SMALL_BYTES_MAX};

/// The most operations of one call that are under way at once.
pub(crate) const SIDE_BY_SIDE_MAX: usize = 64;

impl Writer {
    /// Puts blocks concurrently, the first in `turn` and the others in the turns behind.
    pub(crate) async fn put_many(
        &self,
        reader: &Reader,
        turn: Option<Turn>,
        blocks: Vec<Block>,
    ) -> Vec<Result<Written, WriteError>> {
        let begun = Instant::now();
        let turns = (0..).map(|number| turn.map(|turn| turn.plus(number)));
        let Some((_room, limits)) = self.admit_group(reader, &blocks) else {
            let puts = stream::iter(turns.zip(blocks)).map(|(turn, block)| self.put(reader, turn, block));
            return puts.buffered(SIDE_BY_SIDE_MAX).collect().await;
        };
        self.put_timer.room.end_many(begun, blocks.len());
        let now = self.now();
        let begin = |(turn, block): (Option<Turn>, &Block)| {
            let (mut course, _admit) = WriteCourse::put(turn, block.clone(), false, &limits);
            let step = course.admitted(now);
            (course, step)
        };
        let mut courses: Vec<(WriteCourse, Step)> = turns.zip(&blocks).map(begin).collect();
        // Held until the puts are over.
        let _spread = self.spread_group(&mut courses).await;
        self.submit_group(&mut courses).await;
        let answers: Vec<_> = if courses.iter().all(|(_, step)| matches!(step, Step::Answer(_))) {
            let answer = |(_, step)| if let Step::Answer(answer) = step { Some(answer) } else { None };
            courses.into_iter().filter_map(answer).collect()
        } else {
            let rest = courses.into_iter().zip(&blocks);
            let rest = rest.map(|(course, block)| self.follow(course, Some(Put { block, reader })));
            join_all(rest).await
        };
        self.put_timer.put.end_many(begun, answers.iter().flatten().count());
        answers.into_iter().map(|answer| answer.map(|done| done.settled.into())).collect()
    }

    /// Room for all blocks, and the limits for their courses. `None` unless the blocks are new and small,
    /// and need not wait.
    fn admit_group(&self, reader: &Reader, blocks: &[Block]) -> Option<(Room<'_>, NodeLimits)> {
        if !(2..=SIDE_BY_SIDE_MAX).contains(&blocks.len()) {
            return None;
        }
        let lengths = blocks.iter().map(|block| block.bytes().len());
        let longest = u32::try_from(lengths.clone().max()?).ok()?;
        self.limits.blocks.check(longest.into()).ok()?;
        let bytes = u32::try_from(lengths.map(|length| length.max(1)).sum::<usize>()).ok()?;
        // The load that the last of these puts would meet.
        let inline_bytes_max = self.inline_bytes_max_beside(blocks.len() - 1);
        if inline_bytes_max < longest && SMALL_BYTES_MAX < longest as usize {
            return None;
        }
        let _place = self.puts.try_acquire_many(blocks.len() as u32).ok()?;
        let _bytes = Some(self.put_bytes.try_acquire_many(bytes).ok()?);
        let names: Vec<Multihash> = blocks.iter().map(|block| *block.multihash()).collect();
        (!reader.sees_any(&names)).then_some((Room { _place, _bytes }, NodeLimits { inline_bytes_max, ..self.limits }))
    }

    /// Performs all steps that spread a block, and replaces them with the next steps.
    async fn spread_group(&self, courses: &mut [(WriteCourse, Step)]) -> (Option<Arc<Round>>, Vec<OpenPut<'_>>) {
        let begun = Instant::now();
        let block =
            |(_, step): &(WriteCourse, Step)| if let Step::Spread(block) = step { Some(block.clone()) } else { None };
        let blocks: Vec<Block> = courses.iter().filter_map(block).collect();
        if blocks.is_empty() {
            return (None, Vec::new());
        }
        let round = self.transfers.join(blocks.len()).await;
        let open: Vec<OpenPut<'_>> = blocks.iter().map(|_| self.open_put()).collect();
        let outcomes = self.outcomes_of(&open, &blocks).await;
        self.put_timer.copies.end_many(begun, outcomes.len());
        let view = self.view();
        let spreading = courses.iter_mut().filter(|(_, step)| matches!(step, Step::Spread(_)));
        for ((course, step), outcome) in spreading.zip(outcomes) {
            *step = course.spread(outcome, if outcome.is_some() { view } else { self.stopping() });
        }
        (round, open)
    }

    /// Hands the blocks to the data plane, and waits for its reports. A report is missing only if the node is stopping.
    async fn outcomes_of(&self, open: &[OpenPut<'_>], blocks: &[Block]) -> Vec<Option<Result<(), PutFailure>>> {
        let mut places: Vec<_> = open.iter().map(|put| self.waiting.puts.wait(put.op)).collect();
        let puts = || open.iter().map(|put| put.op).zip(blocks);
        let mut outcomes = Vec::with_capacity(places.len());
        if puts().all(|(op, block)| self.driver.gate(Input::Put { op, payload: block.clone().into() }).is_ok()) {
            let all = async {
                for place in &mut places {
                    outcomes.push(place.answer().await);
                }
            };
            let named = puts().map(|(op, block)| (op, *block.multihash()));
            tokio::select! {
                biased;
                () = all => {}
                () = self.closed() => {}
                never = self.late_puts.list_after(self.limits.request_timeout, named) => match never {},
            }
        }
        outcomes.resize(open.len(), None);
        outcomes
    }

    /// Performs all steps that submit a command, and replaces them with the next steps.
    async fn submit_group(&self, courses: &mut [(WriteCourse, Step)]) {
        let begun = Instant::now();
        let mut submitting: Vec<_> = courses.iter_mut().filter(|(_, step)| matches!(step, Step::Submit(_))).collect();
        let Some(deadline) = submitting.iter().map(|(course, _)| self.instant(course.deadline())).max() else { return };
        let request = |(_, step): &&mut (WriteCourse, Step)| match step {
            Step::Submit(request) => Some(request.clone()),
            _ => None,
        };
        let fates = self.fates_of(submitting.iter().filter_map(request).collect(), deadline).await;
        self.put_timer.entry.end_many(begun, fates.len());
        let view = if self.commands.is_closed() || fates.contains(&STOPPED) { self.stopping() } else { self.view() };
        for ((course, step), fate) in submitting.iter_mut().zip(fates) {
            *step = course.submitted(fate, view);
        }
    }

    /// Adds commands to the next batch, and waits for their fates.
    async fn fates_of(&self, requests: Vec<AnyRequest>, deadline: Instant) -> Vec<CommandFate> {
        let places = match timeout_at(deadline, self.commands.reserve_many(requests.len())).await {
            Ok(Ok(places)) => places,
            Ok(Err(_)) => return vec![not_proposed(NotProposed::Stopping); requests.len()],
            Err(_) => return vec![not_proposed(NotProposed::Overloaded); requests.len()],
        };
        let submit = |(place, request): (mpsc::Permit<'_, Submission>, AnyRequest)| {
            let (asker, fate) = oneshot::channel();
            place.send(Submission { request, asker });
            fate
        };
        let mut awaited: Vec<_> = places.zip(requests).map(submit).collect();
        let mut fates = Vec::with_capacity(awaited.len());
        let all = async {
            for fate in &mut awaited {
                fates.push(fate.await.unwrap_or(STOPPED));
            }
        };
        let _all_or_late = timeout_at(deadline, all).await;
        // A later entry may be settled while an earlier entry is still under way.
        let late = awaited.iter_mut().skip(fates.len()).map(|fate| fate.try_recv().unwrap_or(LATE));
        fates.extend(late);
        fates
    }
}
