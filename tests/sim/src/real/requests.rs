//! Performs the clients' requests through a real node's API, and checks the responses.

use blockraft_blocks::{Block, Multihash};
use blockraft_catalog::{AnyCommand, Command, Outcome, RowPage, RecordedOutcome};
use blockraft_node::internal::simulation::TaskId;
use blockraft_node::{ReadResponse, Consistency, BlockCount, ReadError, WriteError, Written};
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_types::{LogIndex, Position};
use tokio::time::sleep;

use crate::history::{Survey, SurveyResponse};
use crate::invariant::{Invariant, demand};
use crate::oracle::Presence;
use crate::real::host::Host;
use crate::environment::{End, Environment};
use crate::client_operation::ClientOperation;

pub(super) struct Request {
    pub(super) host: Host,
    pub(super) wanted: ClientOperation,
    /// The last committed index before the request.
    pub(super) began: LogIndex,
    /// The highest index of any response before the request.
    pub(super) floor: LogIndex,
    /// The result of a listing.
    pub(super) page: Option<RowPage>,
}

impl Request {
    /// `None` if a read fails.
    pub(super) async fn perform(&mut self) -> Option<End> {
        let node = &self.host.node;
        if self.wanted.is_once() {
            self.host.boot.stage(|stage| stage.oracle.origins.requested(TaskId::current()));
        }
        let done =
            |Written { outcome, position }| CompletedWrite { settled: RecordedOutcome { outcome, position }, graph: None, number: 0 };
        let written = match self.wanted.clone() {
            ClientOperation::Put(block, None) => node.put(block).await.map(done),
            ClientOperation::Put(block, Some(turn)) => node.put_many_in(turn, vec![block]).await.pop()?.map(done),
            // `Node::delete` would first pin the targets of the clients' references, with commands that no client asked for.
            ClientOperation::Delete(multihash, turn) => {
                let deleted = node.submit(turn, Command::Delete { multihash }.into()).await;
                deleted.map(|deleted| done(deleted.settled.into()))
            }
            ClientOperation::OpenSession => node.submit(None, Command::OpenSession.into()).await,
            ClientOperation::Command(command) => node.submit(None, command.into()).await,
            ClientOperation::Graph(command) => node.submit(None, command.into()).await,
            ClientOperation::Request(command, turn) => node.submit(turn, AnyCommand::from(command)).await,
            ClientOperation::Read(name, consistency) => {
                let ReadResponse { value, position } = self.served(node.get(name, consistency).await)?;
                return self.read([(name, value)], consistency, position);
            }
            // A slow caller reads block by block, while others delete them.
            ClientOperation::Batch(names, consistency) if self.host.boot.stage(|stage| stage.delays.permille(700))? => {
                let (batch, mut blocks) = (self.served(node.batch(names.clone(), consistency).await)?, Vec::new());
                for place in 0..names.len() {
                    sleep(self.host.boot.delay(|weather| weather.batch_read)).await;
                    blocks.push(self.served(batch.read(place).await)?);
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
                let page = self.page.insert(RowPage { rows: value.entries, next: value.next }).clone();
                return self.surveyed(Survey::Page { after, page }, consistency, position);
            }
            ClientOperation::Count(consistency) => {
                let ReadResponse { value: BlockCount { blocks, bytes }, position } = self.served(node.count(consistency).await)?;
                return self.surveyed(Survey::Count { blocks, bytes }, consistency, position);
            }
        };
        self.host.boot.stage(|stage| self.written(stage, written))
    }

    /// No fault makes a catalog unreadable.
    fn served<T>(&self, result: Result<T, ReadError>) -> Option<T> {
        if let Err(error @ ReadError::Storage { .. }) = &result {
            self.host.boot.stage(|stage| stage.breach(Invariant::NoPanic, format!("{:?} fails: {error:?}", self.wanted)));
        }
        result.ok()
    }

    fn written(&self, stage: &mut Environment, written: Result<CompletedWrite, WriteError>) -> End {
        let Self { wanted, began, floor, .. } = self;
        if let Ok(CompletedWrite { settled: settled @ RecordedOutcome { outcome, position }, .. }) = written {
            let verdict = stage.oracle.responded(wanted, *began, Some(position.index));
            stage.judge(verdict);
            // A put of a present block needs no entry.
            if let (ClientOperation::Put(block, None), Outcome::AlreadyPresent) = (wanted, outcome)
                && *floor <= position.index
                && stage.oracle.presence_at(block.multihash(), position.index) == Presence::Present
            {
                return End::Answered(Some(position));
            }
            stage.judge(stage.oracle.judge_response(wanted, *floor, settled));
            stage.judge(stage.oracle.origins.acknowledged(TaskId::current(), position));
        }
        let end = stage.end_of_write(written);
        if end == End::NothingHappened {
            let verdict = stage.oracle.responded(wanted, *began, None);
            stage.judge(verdict);
            let verdict = stage.oracle.origins.refused(TaskId::current());
            stage.judge(verdict);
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
        boot.stage(|stage| {
            for (name, block) in blocks {
                let presence = if block.is_some() { Presence::Present } else { Presence::Absent };
                let is_right = block.is_none_or(|block| Multihash::of(name.hash_code(), block.bytes()) == name);
                stage.judge(demand(is_right, Invariant::RightBytes, || format!("a read of {name} returned other bytes")));
                stage.judge_read(boot.place, (name, consistency), (position, presence), self.floor);
            }
            answered(consistency, position)
        })
    }

    fn surveyed(&self, survey: Survey, consistency: Consistency, position: Position) -> Option<End> {
        let answer = SurveyResponse { consistency, position, floor: self.floor, survey };
        self.host.boot.stage(|stage| stage.judge(answer.judge(&stage.oracle)))?;
        Some(answered(consistency, position))
    }
}

/// A local read may have any age, so it sets no lower limit for later responses.
fn answered(consistency: Consistency, position: Position) -> End {
    End::Answered((consistency != Consistency::Local).then_some(position))
}

#[cfg(test)]
mod tests;
