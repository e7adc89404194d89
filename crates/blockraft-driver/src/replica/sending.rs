//! Turns appends ordered by the core into messages, or into reads of the log.

use blockraft_core::{AppendRange, Input};
use blockraft_log::ReadError;
use blockraft_types::{Message, Role};

use crate::effect::{Alarm, Effect};
use crate::gate::AppendGate;
use crate::ranges::{Filled, Plan, Unfilled};
use crate::replica::Replica;

impl<G: AppendGate> Replica<G> {
    pub(super) fn append(&mut self, range: AppendRange) {
        if self.role.role == Role::Leader && range.term == self.role.term {
            let plan = self.ranges.plan(range, &self.cache, self.durable);
            self.perform(plan);
        }
    }

    pub(super) fn perform(&mut self, plan: Plan) {
        match plan {
            Plan::Send(range, Filled { message, bodies, sent }) => {
                self.effects.push(Effect::Send { to: range.to, message: Message::AppendEntries(message), bodies });
                self.raft.step(Input::AppendSent(sent));
                self.raft.recycle_range(range);
            }
            Plan::Read { request, first, last, bytes_max } => {
                self.effects.push(Effect::ReadEntries { request, first, last, bytes_max });
            }
            Plan::Refuse(range, unfilled) => {
                self.raft.step(Input::Unreachable { peer: range.to });
                let what = match unfilled {
                    // The core will soon hear of the compaction and act by itself.
                    Unfilled::Unreadable(ReadError::Compacted { .. }) => return,
                    Unfilled::Unreadable(error) => error.to_string(),
                    Unfilled::Other(error) => error.to_string(),
                };
                let first = range.prev.index.next();
                self.effects.push(Effect::Alarm(Alarm::UnreadableRange { to: range.to, first, what }));
            }
        }
    }
}
