//! Performs the clients' requests through a real node's API, and checks the responses.

use blockraft_blocks::{Block, Multihash};
use blockraft_catalog::{AnyCommand, BlockRowPage, Command, Outcome, RecordedOutcome};
use blockraft_node::internal::simulation::TaskId;
use blockraft_node::{BlockCount, Consistency, ReadError, ReadResponse, WriteError, Written};
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_types::{LogIndex, Position};
use tokio::time::sleep;

use crate::client_operation::ClientOperation;
use crate::environment::{End, Environment};
use crate::history::{Survey, SurveyResponse};
use crate::invariant::{Invariant, demand};
use crate::oracle::Presence;
use crate::real::host::Host;

pub(super) struct Request {
    pub(super) host: Host,
    pub(super) wanted: ClientOperation,
    /// The last committed index before the request.
    pub(super) began: LogIndex,
    /// The highest index of any response before the request.
    pub(super) min_index: LogIndex,
    /// The result of a listing.
    pub(super) page: Option<BlockRowPage>,
}

impl Request {
    /// `None` if a read fails.
    pub(super) async fn perform(&mut self) -> Option<End> {
        let node = &self.host.node;
        if self.wanted.is_once() {
            self.host.boot.env(|env| env.oracle.origins.requested(TaskId::current()));
        }
        let done = |Written { outcome, position }| CompletedWrite {
            settled: RecordedOutcome { outcome, position },
            dag: None,
            number: 0,
        };
        let written = match self.wanted.clone() {
            ClientOperation::Put(block, None) => node.put(block).await.map(done),
            ClientOperation::Put(block, Some(request_id)) => {
                node.put_many_in(request_id, vec![block]).await.pop()?.map(done)
            }
            // `Node::delete` would first pin the targets of the clients' references, with commands that no client asked for.
            ClientOperation::Delete(multihash, request_id) => {
                let deleted = node.submit(request_id, Command::Delete { multihash }.into()).await;
                deleted.map(|deleted| done(deleted.settled.into()))
            }
            ClientOperation::OpenSession => node.submit(None, Command::OpenSession.into()).await,
            ClientOperation::Command(command) => node.submit(None, command.into()).await,
            ClientOperation::Dag(command) => node.submit(None, command.into()).await,
            ClientOperation::Request(command, request_id) => node.submit(request_id, AnyCommand::from(command)).await,
            ClientOperation::Read(name, consistency) => {
                let ReadResponse { value, position } = self.served(node.get(name, consistency).await)?;
                return self.read([(name, value)], consistency, position);
            }
            // A slow caller reads block by block, while others delete them.
            ClientOperation::Batch(names, consistency) if self.host.boot.env(|env| env.delays.permille(700))? => {
                let batch = self.served(node.batch(names.clone(), consistency).await)?;
                let mut blocks = Vec::new();
                for index in 0..names.len() {
                    sleep(self.host.boot.delay(|parameters| parameters.batch_read)).await;
                    blocks.push(self.served(batch.read(index).await)?);
                }
                let ReadResponse { value, position } = self.served(batch.finish().await)?;
                let final_state = |((name, block), is_present): ((_, Option<_>), bool)| {
                    Some((name, if is_present { Some(block?) } else { None }))
                };
                return self.read(
                    names.into_iter().zip(blocks).zip(value).filter_map(final_state),
                    consistency,
                    position,
                );
            }
            ClientOperation::Batch(names, consistency) => {
                let ReadResponse { value, position } = self.served(node.get_many(names.clone(), consistency).await)?;
                let read = names.into_iter().zip(value).filter_map(|(name, block)| Some((name, self.served(block)?)));
                return self.read(Vec::from_iter(read), consistency, position);
            }
            ClientOperation::List { after, limit, consistency } => {
                let ReadResponse { value, position } = self.served(node.list(after, limit, consistency).await)?;
                let page = self.page.insert(BlockRowPage { rows: value.entries, next: value.next }).clone();
                return self.surveyed(Survey::Page { after, page }, consistency, position);
            }
            ClientOperation::Count(consistency) => {
                let ReadResponse { value: BlockCount { blocks, bytes }, position } =
                    self.served(node.count(consistency).await)?;
                return self.surveyed(Survey::Count { blocks, bytes }, consistency, position);
            }
        };
        self.host.boot.env(|env| self.written(env, written))
    }

    /// No fault makes a catalog unreadable.
    fn served<T>(&self, result: Result<T, ReadError>) -> Option<T> {
        if let Err(error @ ReadError::Storage { .. }) = &result {
            self.host.boot.env(|env| env.violation(Invariant::NoPanic, format!("{:?} fails: {error:?}", self.wanted)));
        }
        result.ok()
    }

    fn written(&self, env: &mut Environment, written: Result<CompletedWrite, WriteError>) -> End {
        let Self { wanted, began, min_index, .. } = self;
        if let Ok(CompletedWrite { settled: settled @ RecordedOutcome { outcome, position }, .. }) = written {
            let verdict = env.oracle.responded(wanted, *began, Some(position.index));
            env.check(verdict);
            // A put of a present block needs no entry.
            if let (ClientOperation::Put(block, None), Outcome::AlreadyPresent) = (wanted, outcome)
                && position.index >= *min_index
                && env.oracle.presence_at(block.multihash(), position.index) == Presence::Present
            {
                return End::Responded(Some(position));
            }
            env.check(env.oracle.check_response(wanted, *min_index, settled));
            env.check(env.oracle.origins.acknowledged(TaskId::current(), position));
        }
        let end = env.end_of_write(written);
        if end == End::NothingHappened {
            let verdict = env.oracle.responded(wanted, *began, None);
            env.check(verdict);
            let verdict = env.oracle.origins.refused(TaskId::current());
            env.check(verdict);
        }
        end
    }

    fn read(
        &self,
        blocks: impl IntoIterator<Item = (Multihash, Option<Block>)>,
        consistency: Consistency,
        position: Position,
    ) -> Option<End> {
        let boot = &self.host.boot;
        boot.env(|env| {
            for (name, block) in blocks {
                let presence = if block.is_some() { Presence::Present } else { Presence::Absent };
                let is_right = block.is_none_or(|block| Multihash::of(name.hash_code(), block.bytes()) == name);
                env.check(demand(is_right, Invariant::RightBytes, || format!("a read of {name} returned other bytes")));
                env.check_read(boot.node_index, (name, consistency), (position, presence), self.min_index);
            }
            responded(consistency, position)
        })
    }

    fn surveyed(&self, survey: Survey, consistency: Consistency, position: Position) -> Option<End> {
        let response = SurveyResponse { consistency, position, min_index: self.min_index, survey };
        self.host.boot.env(|env| env.check(response.check(&env.oracle)))?;
        Some(responded(consistency, position))
    }
}

/// A local read may have any age, so it sets no lower limit for later responses.
fn responded(consistency: Consistency, position: Position) -> End {
    End::Responded((consistency != Consistency::Local).then_some(position))
}

#[cfg(test)]
mod tests;
