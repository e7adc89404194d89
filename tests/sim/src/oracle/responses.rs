//! Checks responses to writes, and counts writes, so that none is in the log more often than it was accepted.
//!
//! The counts need no help from the nodes, but can't tell equal writes apart. [`Origins`](crate::origins::Origins) can.

use blockraft_catalog::{AnyCommand, Command, RecordedOutcome, Request};
use blockraft_types::LogIndex;

use crate::client_operation::ClientOperation;
use crate::invariant::{Invariant, Verdict, demand};
use crate::oracle::{Oracle, Unmatched};

impl Oracle {
    /// Allows the log to hold the write once more, after the returned index.
    pub(crate) fn requested(&mut self, wanted: &ClientOperation) -> LogIndex {
        let began = LogIndex(self.len() as u64);
        if let Some(write) = write_of(wanted).filter(|_| wanted.is_once()) {
            self.unmatched.entry(write).or_default().requests.push(began);
        }
        began
    }

    /// After its response, a request accounts only for a command at `index`, or for none if it was refused.
    pub(crate) fn responded(&mut self, wanted: &ClientOperation, began: LogIndex, index: Option<LogIndex>) -> Verdict {
        let invariant = if index.is_some() { Invariant::AtMostOnce } else { Invariant::NotProposedNeverHappens };
        self.check_unmatched(write_of(wanted), invariant, |Unmatched { requests, entries }| {
            requests.extract_if(.., |it| *it == began).next();
            entries.extract_if(.., |it| began < *it && Some(*it) == index).next();
        })
    }

    pub(super) fn count_write(&mut self, request: &Request, index: LogIndex) -> Verdict {
        self.check_unmatched(write_in(request), Invariant::AtMostOnce, |unmatched| unmatched.entries.push(index))
    }

    /// After `change`, each entry needs its own earlier request.
    fn check_unmatched(
        &mut self,
        write: Option<AnyCommand>,
        invariant: Invariant,
        change: impl FnOnce(&mut Unmatched),
    ) -> Verdict {
        let Some(unmatched) = write.as_ref().and_then(|write| self.unmatched.get_mut(write)) else { return Ok(()) };
        change(unmatched);
        let mut requests = unmatched.requests.iter();
        demand(
            unmatched.entries.iter().all(|index| requests.next().is_some_and(|began| began < index)),
            invariant,
            || format!("the log has {write:?} more often than nodes accepted it: {unmatched:?}"),
        )
    }

    /// Demands that a write is in the log as its response says, after `min_index`. Clients check their own sessions.
    pub(crate) fn check_response(
        &self,
        wanted: &ClientOperation,
        min_index: LogIndex,
        said: RecordedOutcome,
    ) -> Verdict {
        let Some(write) = write_of(wanted) else { return Ok(()) };
        let is_it = |request| write_in(request).as_ref() == Some(&write);
        let entry = self.committed.get((said.position.index.0 as usize).wrapping_sub(1));
        let mut commands = entry.iter().flat_map(|entry| entry.requests.iter().zip(&entry.outcomes));
        let is_there = commands.any(|(request, settled)| is_it(request) && *settled == said);
        demand(is_there && said.position.index > min_index, Invariant::WritesAreTrue, || {
            format!("{wanted:?}, requested after {min_index}, returned {said:?}, but the log has {entry:?}")
        })
    }
}

/// The command of a write without a session, and without its inlined block.
fn write_of(wanted: &ClientOperation) -> Option<AnyCommand> {
    Some(match wanted.clone() {
        ClientOperation::Put(block, None) => {
            Command::Put { multihash: *block.multihash(), length: block.bytes().len() as u32, inline: None }.into()
        }
        ClientOperation::Delete(multihash, None) => Command::Delete { multihash }.into(),
        ClientOperation::OpenSession => Command::OpenSession.into(),
        ClientOperation::Command(command) => command.into(),
        ClientOperation::Dag(command) => command.into(),
        ClientOperation::Request(command, None) => command.into(),
        _ => return None,
    })
}

fn write_in(request: &Request) -> Option<AnyCommand> {
    let mut command = request.command.clone();
    if let AnyCommand::Basic(Command::Put { inline, .. }) = &mut command {
        *inline = None;
    }
    request.request_id.is_none().then_some(command)
}
