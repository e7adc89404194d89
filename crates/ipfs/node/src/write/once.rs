//! Writes in the node's own sessions, for callers without a session: each takes effect once across a change of leader.

use std::sync::Arc;

use blockraft_blocks::{Block, Multihash};
use blockraft_catalog::{AnyCommand, Command, GraphOutcome, RequestCommand};
use blockraft_node_core::member::write_course::Done;
use blockraft_node_core::member::write_error::{Obstacle, WriteError};
use blockraft_types::{Position, Turn};
use futures::future::BoxFuture;
use tokio::time::timeout;

use crate::answer::Written;
use crate::node::Node;
use crate::read::read_error::ReadError;
use crate::runtime;
use crate::write::register::{OwnSession, Register};

impl Node {
    /// Puts blocks like [`put_many`](Self::put_many), in a session of the node.
    ///
    /// After a change of leader the node repeats the puts, and each takes effect once. An outcome stays
    /// [unknown](WriteError::Unknown) only if no leader answers within the time of a request.
    pub async fn put_many_once(&self, blocks: Vec<Block>) -> Vec<Result<Written, WriteError>> {
        let (node, count) = (self.clone(), blocks.len());
        let written = driven(async move { node.put_in_own_session(&node.shared.put_session, blocks).await }).await;
        written.unwrap_or_else(|error| vec![Err(error); count])
    }

    pub(crate) async fn put_in_own_session(
        &self,
        own: &OwnSession,
        blocks: Vec<Block>,
    ) -> Vec<Result<Written, WriteError>> {
        let mut results = vec![Err(WriteError::SessionExpired); blocks.len()];
        for (blocks, results) in blocks.chunks(TURNS_MAX).zip(results.chunks_mut(TURNS_MAX)) {
            let is_due = |result: &Result<Written, WriteError>| *result == Err(WriteError::SessionExpired);
            while results.iter().any(is_due) {
                let due = blocks.iter().cloned().zip(&mut *results).filter(|(_, result)| is_due(result));
                let (blocks, places): (Vec<Block>, Vec<_>) = due.unzip();
                let written = match self.own_session(own).await {
                    Ok(register) => {
                        let begun = register.begin(blocks.len()).await;
                        let written = self.put_many_in(begun.turn(), blocks).await;
                        written
                            .iter()
                            .filter_map(|written| written.as_ref().err())
                            .for_each(|error| register.note(error));
                        written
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
        self.prepare_deletion(&[multihash]).await?;
        self.command_once(None, Command::Delete { multihash }).await
    }

    /// Carries out a command in the caller's turn, or in a turn of the node.
    pub(crate) async fn command_once(&self, turn: Option<Turn>, command: Command) -> Result<Written, WriteError> {
        Ok(self.once(turn, command.into()).await?.settled.into())
    }

    /// Like [`command_once`](Self::command_once), for a request command.
    pub(crate) async fn request(
        &self,
        turn: Option<Turn>,
        command: RequestCommand,
    ) -> Result<(GraphOutcome, Position), WriteError> {
        let done = self.once(turn, command.clone().into()).await?;
        if matches!(done.graph, Some(GraphOutcome::ReferenceMoved | GraphOutcome::Published)) {
            self.record_reference_time(command.clone(), done.settled.position).await;
            self.hold_changed_reference(command).await;
        }
        done.graph.map(|outcome| (outcome, done.settled.position)).ok_or_else(foreign_outcome)
    }

    pub(crate) fn once(&self, turn: Option<Turn>, command: AnyCommand) -> BoxFuture<'_, Result<Done, WriteError>> {
        Box::pin(async move {
            let node = self.clone();
            let done = match turn {
                Some(_) => self.shared.writer.run_in(turn, command).await?,
                None => driven(async move { node.run_in_own_session(command).await }).await??,
            };
            self.shared.reader.freshness.returned(done.settled.position);
            Ok(done)
        })
    }

    async fn run_in_own_session(&self, command: AnyCommand) -> Result<Done, WriteError> {
        loop {
            let register = self.own_session(&self.shared.command_session).await?;
            let begun = register.begin(1).await;
            let done = self.shared.writer.run_in(Some(begun.turn()), command.clone()).await;
            match done.inspect_err(|error| register.note(error)) {
                Err(WriteError::SessionExpired) => {}
                done => return done,
            }
        }
    }

    /// The current session, or a new one.
    pub(crate) async fn own_session(&self, own: &OwnSession) -> Result<Arc<Register>, WriteError> {
        let mut own = timeout(self.shared.request_timeout, own.lock()).await.map_err(|_| self.unwritten())?;
        if let Some(register) = own.as_ref().filter(|register| register.is_usable()) {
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

    pub(crate) fn unwritten(&self) -> WriteError {
        let leader = self.current_leader();
        let reason = if leader.is_none() { Obstacle::NoLeader } else { Obstacle::LeaderChanging };
        WriteError::NotProposed { within: self.shared.request_timeout, reason, leader }
    }
}

/// Runs a write in a task that ends with the caller's future. A caller that isn't polled, such as the request of a slow
/// HTTP client, would otherwise keep its turn open, and soon stall all writes of the session.
pub(crate) async fn driven<T: Send + 'static>(
    write: impl Future<Output = T> + Send + 'static,
) -> Result<T, WriteError> {
    let ended = runtime::spawn(write).abort_on_drop().await;
    ended.map_err(|_| WriteError::Unknown { reason: "the node stopped while the write was under way" })
}

pub(crate) const fn foreign_outcome() -> WriteError {
    WriteError::Unknown { reason: "the answer is the outcome of another command" }
}

/// Puts of one call that take their turns together: a small part of what a session allows.
const TURNS_MAX: usize = 256;
