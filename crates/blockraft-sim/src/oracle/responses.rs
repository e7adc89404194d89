//! Checks responses to writes, and counts writes, so that none is in the log more often than it was accepted.

use blockraft_catalog::{AnyCommand, AnyRequest, Command, Settled};
use blockraft_types::LogIndex;

use crate::law::{Law, Verdict, demand};
use crate::oracle::Oracle;
use crate::wanted::Wanted;

impl Oracle {
    /// Allows the log to hold the write once more.
    pub(crate) fn requested(&mut self, wanted: &Wanted) {
        let Some(write) = write_of(wanted).filter(|_| wanted.is_once()) else { return };
        *self.allowed.entry(write).or_default() += 1;
    }

    /// Notes the response that a write never happens.
    pub(crate) fn refused(&mut self, wanted: &Wanted) -> Verdict {
        self.spend(write_of(wanted), Law::NotProposedNeverHappens)
    }

    pub(super) fn count_write(&mut self, request: &AnyRequest) -> Verdict {
        self.spend(write_in(request), Law::AtMostOnce)
    }

    fn spend(&mut self, write: Option<AnyCommand>, law: Law) -> Verdict {
        let Some(allowed) = write.as_ref().and_then(|write| self.allowed.get_mut(write)) else { return Ok(()) };
        let excess = || (law, format!("the log has {write:?} more often than nodes accepted it"));
        *allowed = allowed.checked_sub(1).ok_or_else(excess)?;
        Ok(())
    }

    /// Demands that a write is in the log as its response says, after `floor`. Clients check their own sessions.
    pub(crate) fn judge_response(&self, wanted: &Wanted, floor: LogIndex, said: Settled) -> Verdict {
        let Some(write) = write_of(wanted) else { return Ok(()) };
        let is_it = |request| write_in(request).as_ref() == Some(&write);
        let entry = self.committed.get((said.position.index.0 as usize).wrapping_sub(1));
        let mut commands = entry.iter().flat_map(|entry| entry.requests.iter().zip(&entry.outcomes));
        let is_there = commands.any(|(request, settled)| is_it(request) && *settled == said);
        demand(is_there && floor < said.position.index, Law::WritesAreTrue, || {
            format!("{wanted:?}, requested after {floor}, returned {said:?}, but the log has {entry:?}")
        })
    }
}

/// The command of a write without a session, and without its inlined block.
fn write_of(wanted: &Wanted) -> Option<AnyCommand> {
    Some(match wanted.clone() {
        Wanted::Put(block, None) => {
            Command::Put { multihash: *block.multihash(), length: block.bytes().len() as u32, inline: None }.into()
        }
        Wanted::Delete(multihash, None) => Command::Delete { multihash }.into(),
        Wanted::OpenSession => Command::OpenSession.into(),
        Wanted::Command(command) => command.into(),
        Wanted::Graph(command) => command.into(),
        Wanted::Request(command, None) => command.into(),
        _ => return None,
    })
}

fn write_in(request: &AnyRequest) -> Option<AnyCommand> {
    let mut command = request.command.clone();
    if let AnyCommand::Basic(Command::Put { inline, .. }) = &mut command {
        *inline = None;
    }
    request.turn.is_none().then_some(command)
}
