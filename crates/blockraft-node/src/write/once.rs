//! Writes in the node's own sessions, for callers without a session: each takes effect once across a change of leader.

use std::sync::Arc;

use blockraft_blocks::{Block, Multihash};
use blockraft_catalog::{AnyCommand, CatalogReader, Command, GraphOutcome, RequestCommand};
use blockraft_member::consistency::Consistency;
use blockraft_member::write_course::Done;
use blockraft_member::write_error::{Obstacle, WriteError};
use blockraft_types::{Position, Turn};
use tokio::time::timeout;

use crate::answer::Written;
use crate::node::Node;
use crate::read::read_error::ReadError;
use crate::write::register::{OwnSession, Register};

impl Node {
    /// Puts blocks like [`put_many`](Self::put_many), in a session of the node.
    ///
    /// After a change of leader the node repeats the puts, and each takes effect once. An outcome stays
    /// [unknown](WriteError::Unknown) only if no leader answers within the time of a request.
    pub async fn put_many_once(&self, blocks: Vec<Block>) -> Vec<Result<Written, WriteError>> {
        let own = &self.shared.put_session;
        let mut results = vec![Err(WriteError::SessionExpired); blocks.len()];
        for (blocks, results) in blocks.chunks(TURNS_MAX).zip(results.chunks_mut(TURNS_MAX)) {
            let is_due = |result: &Result<Written, WriteError>| *result == Err(WriteError::SessionExpired);
            let mut expired = None;
            while results.iter().any(is_due) {
                let due = blocks.iter().cloned().zip(&mut *results).filter(|(_, result)| is_due(result));
                let (blocks, places): (Vec<Block>, Vec<_>) = due.unzip();
                let written = match self.own_session(own, expired.take()).await {
                    Ok(register) => {
                        let begun = expired.insert(register).begin(blocks.len()).await;
                        self.put_many_in(begun.turn(), blocks).await
                    }
                    Err(error) => vec![Err(error); blocks.len()],
                };
                places.into_iter().zip(written).for_each(|(place, written)| *place = written);
            }
        }
        results
    }

    /// Deletes a block like [`delete`](Self::delete), once, as [`put_many_once`](Self::put_many_once) puts.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn delete_once(&self, multihash: Multihash) -> Result<Written, WriteError> {
        self.command_once(None, Command::Delete { multihash }).await
    }

    /// Carries out a command in the caller's turn, or in a turn of the node.
    pub(crate) async fn command_once(&self, turn: Option<Turn>, command: Command) -> Result<Written, WriteError> {
        Ok(self.once(turn, command.into()).await?.settled.into())
    }

    /// Like [`command_once`](Self::command_once). Fails with [`WriteError::MemberTooOld`] until all members know the
    /// command.
    pub(crate) async fn request(
        &self,
        turn: Option<Turn>,
        command: RequestCommand,
    ) -> Result<(GraphOutcome, Position), WriteError> {
        if !self.shared.releases.knows_requests() {
            Box::pin(self.enable_requests()).await?;
        }
        let done = self.once(turn, command.into()).await?;
        done.graph.map(|outcome| (outcome, done.settled.position)).ok_or_else(foreign_outcome)
    }

    async fn enable_requests(&self) -> Result<(), WriteError> {
        let shared = &self.shared;
        let mut old = shared.releases.without_requests();
        if old.is_none() {
            old = match shared.writer.run(RequestCommand::Enable).await {
                // The leader doesn't reach all members.
                Err(WriteError::NotProposed { reason: Obstacle::Invalid, leader, .. }) => leader,
                Ok(_) | Err(WriteError::Unknown { .. }) => None,
                Err(error) => return Err(error),
            };
        }
        // Another node may have enabled the commands.
        let known = shared.reader.look_up(Consistency::Linearizable, CatalogReader::knows_requests).await;
        if known.map_err(|error| self.unread(&error))?.value {
            return Ok(());
        }
        let node = shared.releases.without_requests().or(old).unwrap_or(shared.identity.node);
        Err(WriteError::MemberTooOld { node })
    }

    async fn once(&self, turn: Option<Turn>, command: AnyCommand) -> Result<Done, WriteError> {
        let (shared, mut expired) = (&self.shared, None);
        let done = loop {
            if turn.is_some() {
                break shared.writer.run_in(turn, command).await?;
            }
            let register = self.own_session(&shared.command_session, expired.take()).await?;
            let begun = expired.insert(register).begin(1).await;
            match shared.writer.run_in(Some(begun.turn()), command.clone()).await {
                Err(WriteError::SessionExpired) => {}
                done => break done?,
            }
        };
        shared.reader.freshness.returned(done.settled.position);
        Ok(done)
    }

    /// The current session, which is opened anew if it is the `expired` one.
    async fn own_session(&self, own: &OwnSession, expired: Option<Arc<Register>>) -> Result<Arc<Register>, WriteError> {
        let mut own = timeout(self.shared.request_timeout, own.lock()).await.map_err(|_| self.unwritten())?;
        own.take_if(|own| expired.is_some_and(|expired| Arc::ptr_eq(own, &expired)));
        if let Some(register) = &*own {
            return Ok(Arc::clone(register));
        }
        match Box::pin(self.open_session()).await {
            Ok(session) => Ok(Arc::clone(own.insert(Arc::new(Register::new(session))))),
            // The caller's write hasn't begun.
            Err(WriteError::Unknown { .. }) => Err(self.unwritten()),
            Err(error) => Err(error),
        }
    }

    /// The error of a write that didn't begin, because a read before has failed.
    pub(crate) fn unread(&self, error: &ReadError) -> WriteError {
        if matches!(error, ReadError::Stopping) { WriteError::Stopping } else { self.unwritten() }
    }

    fn unwritten(&self) -> WriteError {
        let leader = self.current_leader();
        let reason = if leader.is_none() { Obstacle::NoLeader } else { Obstacle::LeaderChanging };
        WriteError::NotProposed { within: self.shared.request_timeout, reason, leader }
    }
}

pub(crate) const fn foreign_outcome() -> WriteError {
    WriteError::Unknown { reason: "the answer is the outcome of another command" }
}

/// Puts of one call that take their turns together: a small part of what a session allows.
const TURNS_MAX: usize = 256;
