//! Puts of several blocks from one caller.
//!
//! New small blocks take the same steps, if all of them ride in the log or none does. They take these steps together, with
//! one look-up, one admission and one timer. The puts go on alone once a block is slow to reach its quorum, or if the first
//! entry doesn't settle them.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::{Block, Multihash};
use blockraft_member::freshness::Moment;
use blockraft_member::pacing::rounds::SMALL_BYTES_MAX;
use blockraft_member::write_course::{CommandFate, Done, Step, WriteCourse};
use blockraft_member::write_error::WriteError;
use blockraft_types::Turn;
use blockraft_wire::node::NotProposed;
use futures::future::{BoxFuture, join_all};
use futures::{StreamExt, stream};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

use super::{Hold, LATE, OpenPut, Put, Room, STOPPED, Submission, Writer, not_proposed, submission};
use crate::answer::Written;
use crate::read::reader::Reader;
use crate::write::rounds::Round;

/// The most operations of one call that are under way at once.
pub(crate) const SIDE_BY_SIDE_MAX: usize = 64;

/// How long the blocks of a group wait for each other on their way to a quorum.
const TOGETHER_TIME_MAX: Duration = Duration::from_millis(100);

impl Writer {
    /// Puts blocks concurrently, the first in `turn` and the others in the turns behind.
    pub(crate) fn put_many<'a>(
        &'a self,
        reader: &'a Reader,
        turn: Option<Turn>,
        blocks: Vec<Block>,
    ) -> BoxFuture<'a, Vec<Result<Written, WriteError>>> {
        Box::pin(async move {
            if let Err(error) = self.fence.pass().await {
                return vec![Err(error); blocks.len()];
            }
            let begun = Instant::now();
            let turns = (0..).map(|number| turn.map(|turn| turn.plus(number)));
            let Some((_room, inline_bytes_max)) = self.admit_group(reader, &blocks) else {
                let puts = stream::iter(turns.zip(blocks)).map(|(turn, block)| self.put(reader, turn, block));
                return puts.buffered(SIDE_BY_SIDE_MAX).collect().await;
            };
            self.put_timer.room.end_many(begun, blocks.len());
            let now = self.now();
            let begin = |(turn, block): (Option<Turn>, &Block)| {
                let (mut course, _admit) = WriteCourse::put(turn, block.clone(), false, &self.limits);
                course.divert_above(inline_bytes_max);
                let step = course.admitted(now);
                (course, step)
            };
            let mut courses: Vec<(WriteCourse, Step)> = turns.zip(&blocks).map(begin).collect();
            // The round and the data plane's leases last until the puts are over.
            let (_round, _hold, mut open) = self.spread_group(&mut courses).await;
            if !courses.iter().any(|(_, step)| matches!(step, Step::Spread(_))) {
                self.submit_group(&mut courses, &blocks).await;
            }
            let answers: Vec<_> =
                if courses.iter().all(|(_, step)| matches!(step, Step::Answer(_))) {
                    let answer = |(_, step)| if let Step::Answer(answer) = step { Some(answer) } else { None };
                    courses.into_iter().filter_map(answer).collect()
                } else {
                    let mut open = open.iter_mut();
                    let rest = courses.into_iter().zip(&blocks);
                    join_all(rest.map(|(course, block)| {
                        self.go_on(course, open.next(), Put { block, reader, queued: None }, now)
                    }))
                    .await
                };
            self.put_timer.put.end_many(begun, answers.iter().flatten().count());
            answers.into_iter().map(|answer| answer.map(|done| done.settled.into())).collect()
        })
    }

    /// Room for all blocks, and the present length limit for inlining. `None` unless the blocks are new and small,
    /// go the same way, and need not wait.
    fn admit_group(&self, reader: &Reader, blocks: &[Block]) -> Option<(Room<'_>, u32)> {
        if !(2..=SIDE_BY_SIDE_MAX).contains(&blocks.len()) || reader.bucket.is_crowded() {
            return None;
        }
        let lengths = blocks.iter().map(|block| block.bytes().len());
        let (shortest, longest) = (lengths.clone().min()?, u32::try_from(lengths.clone().max()?).ok()?);
        self.limits.blocks.check(longest.into()).ok()?;
        let bytes = u32::try_from(lengths.map(|length| length.max(1)).sum::<usize>()).ok()?;
        // The load that the last of these puts would meet.
        let inline_bytes_max = self.inline_bytes_max_beside(blocks.len() - 1, (bytes - longest) as usize);
        let all_go_beside = (inline_bytes_max as usize) < shortest && longest as usize <= SMALL_BYTES_MAX;
        if inline_bytes_max < longest && !all_go_beside {
            return None;
        }
        let _place = self.puts.try_acquire_many(blocks.len() as u32).ok()?;
        let _bytes = Some(self.put_bytes.try_acquire_many(bytes).ok()?);
        let names: Vec<Multihash> = blocks.iter().map(|block| *block.multihash()).collect();
        (!reader.sees_any(&names)).then_some((Room { _place, _bytes }, inline_bytes_max))
    }

    /// Begins all steps that spread a block, and replaces those that end soon with the next steps.
    async fn spread_group(
        &self,
        courses: &mut [(WriteCourse, Step)],
    ) -> (Option<Arc<Round>>, Option<Hold<'_>>, Vec<OpenPut<'_>>) {
        if !courses.iter().all(|(_, step)| matches!(step, Step::Spread(_))) {
            return (None, None, Vec::new());
        }
        let begun = Instant::now();
        let round = self.transfers.join(courses.len()).await;
        let block = |(_, step): &(WriteCourse, Step)| match step {
            Step::Spread(block) => Some(block.clone()),
            _ => None,
        };
        let (hold, mut open) = self.open_puts(courses.iter().filter_map(block).collect());
        let mut outcomes = Vec::with_capacity(open.len());
        let all = async {
            for put in &mut open {
                outcomes.push(put.outcome().await);
            }
        };
        let _all_or_late = timeout(TOGETHER_TIME_MAX.min(self.limits.request_timeout / 8), all).await;
        self.put_timer.copies.end_many(begun, outcomes.len());
        let view = self.view();
        for ((course, step), outcome) in courses.iter_mut().zip(outcomes) {
            *step = course.spread(outcome, if outcome.is_some() { view } else { self.stopping() });
        }
        (round, Some(hold), open)
    }

    /// Takes the remaining steps of a put alone. `open` is the put's place in the data plane, if its group has spread blocks.
    async fn go_on(
        &self,
        (mut course, mut step): (WriteCourse, Step),
        open: Option<&mut OpenPut<'_>>,
        put: Put<'_>,
        admitted: Moment,
    ) -> Result<Done, WriteError> {
        if let (Step::Spread(_), Some(open)) = (&step, open) {
            let (outcome, view) = self.spread(open, put.block.multihash(), self.instant(admitted)).await;
            self.put_timer.copies.end(self.instant(admitted));
            step = course.spread(outcome, view);
        }
        self.follow((course, step), Some(put)).await
    }

    /// Performs all steps that submit a command, and replaces them with the next steps.
    async fn submit_group(&self, courses: &mut [(WriteCourse, Step)], blocks: &[Block]) {
        let begun = Instant::now();
        let command = |((_, step), block): (&(WriteCourse, Step), &Block)| match step {
            Step::Submit(request) => Some(submission(request.clone(), Some(block))),
            _ => None,
        };
        let (submissions, awaited) = courses.iter().zip(blocks).filter_map(command).unzip();
        let mut submitting: Vec<_> = courses.iter_mut().filter(|(_, step)| matches!(step, Step::Submit(_))).collect();
        let Some(deadline) = submitting.iter().map(|(course, _)| self.instant(course.deadline())).max() else { return };
        let fates = self.fates_of(submissions, awaited, deadline).await;
        self.put_timer.entry.end_many(begun, fates.len());
        let view = if self.commands.is_closed() || fates.contains(&STOPPED) { self.stopping() } else { self.view() };
        for ((course, step), fate) in submitting.iter_mut().zip(fates) {
            *step = course.submitted(fate, view);
        }
    }

    /// Adds commands to the next batch, and waits for their fates.
    async fn fates_of(
        &self,
        submissions: Vec<Submission>,
        mut awaited: Vec<oneshot::Receiver<CommandFate>>,
        deadline: Instant,
    ) -> Vec<CommandFate> {
        let places = match timeout_at(deadline, self.commands.reserve_many(submissions.len())).await {
            Ok(Ok(places)) => places,
            Ok(Err(_)) => return vec![not_proposed(NotProposed::Stopping); submissions.len()],
            Err(_) => return vec![not_proposed(NotProposed::Overloaded); submissions.len()],
        };
        places.zip(submissions).for_each(|(place, submission)| place.send(submission));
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
