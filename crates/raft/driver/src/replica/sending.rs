//! Turns the appends that the core requests into messages, or into reads of the log.

use blockraft_core::{AppendRange, Input};
use blockraft_log::ReadError;
use blockraft_types::{Message, Role};

use crate::effect::{DriverAlarm, Effect, LogReadId, RangeResult};
use crate::gate::AppendGate;
use crate::ranges::{AppendRangeStep, FillAppendFailure, FilledAppend};
use crate::replica::Replica;

impl<G: AppendGate> Replica<G> {
    pub(super) fn append(&mut self, range: AppendRange) {
        if self.role.role == Role::Leader && range.term == self.role.term {
            let plan = self.ranges.plan(range, &self.cache, self.durable);
            self.perform(plan);
        }
    }

    pub(super) fn entries_read(&mut self, request: LogReadId, result: RangeResult) {
        self.continue_verification(request, &result);
        let Some(plan) = self.take_entries(request, result) else { return };
        self.perform(plan);
    }

    fn take_entries(&mut self, request: LogReadId, result: RangeResult) -> Option<AppendRangeStep> {
        let ends = result.as_ref().ok().and_then(|entries| entries.first().zip(entries.last()));
        let read = ends.map(|(first, last)| first.head.position.index..=last.head.position.index);
        let plan = self.ranges.read(request, result, &self.cache, self.durable)?;
        if let Some(read) = read.filter(|_| !matches!(plan, AppendRangeStep::Refuse(..))) {
            self.damage.remove(|index| read.contains(&index));
        }
        Some(plan)
    }

    fn perform(&mut self, plan: AppendRangeStep) {
        match plan {
            AppendRangeStep::Send(range, FilledAppend { message, bodies, sent }) => {
                self.effects.push(Effect::Send { to: range.to, message: Message::AppendEntries(message), bodies });
                self.raft.step(Input::AppendSent(sent));
                self.raft.recycle_range(range);
            }
            AppendRangeStep::Read { request, to, first, last, bytes_max } => {
                if let Some(last) = self.damage.limit_read(self.tick, to, first, last) {
                    self.effects.push(Effect::ReadEntries { request, first, last, bytes_max });
                } else {
                    self.ranges.cancel(request);
                    self.raft.step(Input::Unreachable { peer: to });
                }
            }
            AppendRangeStep::Refuse(range, first, unfilled) => {
                self.raft.step(Input::Unreachable { peer: range.to });
                let (index, what) = match unfilled {
                    // Not damage: the entries were compacted. The core will soon be notified of the compaction, and
                    // handles the follower itself.
                    FillAppendFailure::Unreadable(ReadError::Compacted { .. }) => return,
                    FillAppendFailure::Unreadable(error @ ReadError::Damaged { index, .. }) => {
                        (index, error.to_string())
                    }
                    FillAppendFailure::Unreadable(ReadError::Failed { source, .. }) => {
                        (first, format!("the log can't be read from entry {first} on: {source}"))
                    }
                    FillAppendFailure::Unreadable(error) => (first, error.to_string()),
                    FillAppendFailure::Other(error) => (first, error.to_string()),
                };
                if self.note_damage(index, &what) {
                    self.effects.push(Effect::Alarm(DriverAlarm::UnreadableRange { to: range.to, first, what }));
                }
            }
        }
    }
}
