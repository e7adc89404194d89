//! Records the order in which commands are applied, and the responses that their callers got.
//!
//! A state is identified by its count: the number of commands applied so far. Since all members apply the same order, a
//! history is linearizable if no response has a lower count than a response that preceded its request.

use std::collections::BTreeSet;

use blockraft_raft::LogIndex;

use crate::simulation::failure::{Invariant, InvariantViolation};

#[derive(Default)]
pub(crate) struct CommandLedger {
    /// Each submitted command with its outcome. Its index in this list is called its ticket.
    commands: Vec<(Vec<u8>, CommandOutcome)>,
    /// The indexes into `commands` (tickets), in the order in which those commands were first applied.
    order: Vec<usize>,
    /// The log index of each command in `order`.
    indexes: Vec<LogIndex>,
    /// The tickets whose commands must be applied directly after that of the previous ticket, because both belong to
    /// one `append_entries` call.
    joined: BTreeSet<usize>,
    /// The highest number of applied commands that any reply or read has shown to a client. A later read must see at
    /// least as many.
    pub(crate) responded: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum CommandOutcome {
    Open,
    Refused,
    Applied { count: usize },
}

impl CommandLedger {
    /// Records a newly submitted command, and returns its ticket: its index in the ledger.
    pub(crate) fn submit(&mut self, command: Vec<u8>) -> usize {
        self.commands.push((command, CommandOutcome::Open));
        self.commands.len() - 1
    }

    /// Records that these consecutive `tickets` belong to one `append_entries` call.
    pub(crate) fn join(&mut self, tickets: impl Iterator<Item = usize>) {
        self.joined.extend(tickets.skip(1));
    }

    pub(crate) fn is_applied(&self, ticket: usize) -> bool {
        matches!(self.commands[ticket].1, CommandOutcome::Applied { .. })
    }

    /// Returns the ticket that must be applied next, if the first `count` commands end in the middle of an
    /// `append_entries` call.
    fn due(&self, count: usize) -> Option<&usize> {
        self.joined.get(&(self.order.get(count.checked_sub(1)?)? + 1))
    }

    /// Returns the log index and the encoding of command number `count` in the applied order, starting at 1.
    pub(crate) fn command(&self, count: usize) -> (LogIndex, Vec<u8>) {
        (self.indexes[count - 1], self.commands[self.order[count - 1]].0.clone())
    }

    /// Records the log index at which a member applied command number `count`, and checks that it agrees with earlier
    /// reports. Call this after [`applied`](Self::applied).
    pub(crate) fn indexed(&mut self, count: usize, index: LogIndex) -> Result<(), InvariantViolation> {
        match self.indexes.get(count - 1) {
            Some(first) if *first == index => {}
            None if self.indexes.last() <= Some(&index) => self.indexes.push(index),
            _ => {
                return Err(
                    Invariant::SameOrder.broken(format_args!("command {count} has the wrong log index {index}"))
                );
            }
        }
        Ok(())
    }

    pub(crate) fn applied(&mut self, ticket: usize, count: usize) -> Result<(), InvariantViolation> {
        match self.commands[ticket].1 {
            CommandOutcome::Applied { count: first } if first == count => Ok(()),
            _ if count != self.order.len() + 1 => {
                Err(Invariant::SameOrder.broken(format_args!("members disagree on command {count}")))
            }
            CommandOutcome::Applied { count: first } => {
                Err(Invariant::Once.broken(format_args!("command {count} repeats command {first}")))
            }
            CommandOutcome::Refused => Err(refused_and_applied(count)),
            CommandOutcome::Open if self.due(count - 1) != self.joined.get(&ticket) => {
                Err(Invariant::SameOrder.broken(format_args!("command {count} splits a call of `append_entries`")))
            }
            CommandOutcome::Open => {
                self.commands[ticket].1 = CommandOutcome::Applied { count };
                self.order.push(ticket);
                Ok(())
            }
        }
    }

    pub(crate) fn acknowledged(&mut self, ticket: usize, count: usize) -> Result<(), InvariantViolation> {
        if self.commands[ticket].1 != (CommandOutcome::Applied { count }) {
            return Err(Invariant::Once.broken(format_args!("the reply to command {count} went to another caller")));
        }
        self.responded = self.responded.max(count);
        Ok(())
    }

    pub(crate) fn refused(&mut self, ticket: usize) -> Result<(), InvariantViolation> {
        match core::mem::replace(&mut self.commands[ticket].1, CommandOutcome::Refused) {
            CommandOutcome::Applied { count } => Err(refused_and_applied(count)),
            CommandOutcome::Open | CommandOutcome::Refused => Ok(()),
        }
    }

    /// Checks that a read which saw `count` commands is linearizable. `before` is the value of `responded` when the
    /// read began.
    pub(crate) fn read(&mut self, before: usize, count: usize) -> Result<(), InvariantViolation> {
        if self.due(count).is_some() {
            return Err(Invariant::Linearizable.broken("a read saw a part of a call of `append_entries`"));
        }
        if count < before {
            return Err(Invariant::Linearizable
                .broken(format_args!("a read saw {count} commands after a response with {before}")));
        }
        self.responded = self.responded.max(count);
        Ok(())
    }
}

fn refused_and_applied(count: usize) -> InvariantViolation {
    Invariant::Once.broken(format_args!("command {count} took effect, although it was refused"))
}
