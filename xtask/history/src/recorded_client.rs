//! A client whose operations are recorded.
//!
//! The client performs one operation at a time, and returns the outcome as an entry for a history.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use blockraft_blocks::{Block, Multihash};
use blockraft_client::unavailable::MemberFailureKind;
use blockraft_client::{
    Client, ClientConfig, DeleteError, DeleteOutcome, GetError, ListCursor, ListError, PutError, PutOutcome, StatError,
    Unavailable, UnknownOutcomePolicy, UnlistedMemberPolicy,
};
use blockraft_types::{NodeId, Position};

use crate::clock::Clock;
use crate::history::{Action, Consistency, Observation, Operation, Outcome};
use crate::material::key;

/// Which nodes a client may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Starts at one node, and fails over to others if necessary.
    Any {
        /// The index of the first node among the members, modulo their number.
        first: usize,
    },
    /// Uses only this node.
    Only(NodeId),
}

/// A client whose operations are recorded.
#[derive(Debug)]
pub struct RecordedClient {
    number: u32,
    node: Option<u64>,
    client: Client,
    clock: Clock,
}

/// Loads the client directory inside a cluster's directory.
///
/// # Errors
/// The client directory can't be read.
pub fn load(cluster: &Path) -> Result<ClientConfig> {
    let dir = cluster.join("client");
    ClientConfig::load(&dir).with_context(|| format!("can't use the client folder {}", dir.display()))
}

/// Replaces the members in the configuration by the cluster's current members.
///
/// # Errors
/// No member can be reached.
pub async fn with_present_members(mut config: ClientConfig) -> Result<ClientConfig> {
    let client = Client::connect(config.clone()).await.context("nobody tells who the members are")?;
    let members = client.status_all().await.into_iter().map(|(member, _)| member).collect();
    client.close().await;
    config.members = members;
    Ok(config)
}

impl RecordedClient {
    /// Connects client number `number`.
    ///
    /// # Errors
    /// No member can be reached, or the requested node is no member.
    pub async fn connect(mut config: ClientConfig, number: u32, reach: Reach, clock: Clock) -> Result<Self> {
        config.options.request_time_max = REQUEST_TIME_MAX;
        let node = match reach {
            Reach::Any { first } => {
                let index = first % config.members.len().max(1);
                config.prefer = config.members.get(index).map(|member| member.node);
                None
            }
            Reach::Only(node) => {
                config.members.retain(|member| member.node == node);
                config.options.others = UnlistedMemberPolicy::Never;
                if config.members.is_empty() {
                    bail!("node {node} is no member of the cluster");
                }
                Some(node.0)
            }
        };
        let client = Client::connect(config).await.with_context(|| format!("client {number} can't connect"))?;
        client.route_small_writes_to_leader(node.is_none());
        Ok(Self { number, node, client, clock })
    }

    /// The client itself, for requests that are not recorded.
    #[must_use]
    pub const fn client(&self) -> &Client {
        &self.client
    }

    /// Puts a block.
    pub async fn put(&self, block: &Block) -> Operation {
        let invoked = self.clock.now_ns();
        let outcome = self.put_outcome(self.client.put(block.clone()).await);
        self.operation(put_of(block), invoked, outcome)
    }

    /// Puts many blocks per request, and records one operation per block.
    pub async fn put_many(&self, blocks: &[Block]) -> Vec<Operation> {
        let invoked = self.clock.now_ns();
        let outcomes = self.client.put_many(blocks.to_vec(), UnknownOutcomePolicy::Resolve).await;
        // Many requests ran at once, perhaps to several nodes, and the client doesn't report which node responded for a
        // block. So each block is recorded without a node, and at the highest position of all requests, which every
        // checker accepts.
        let position = self.client.position();
        let operation = |(block, outcome)| {
            let mut operation = self.operation(put_of(block), invoked, self.put_outcome(outcome));
            if let Outcome::Done { position: of, .. } = &mut operation.outcome {
                *of = position;
                operation.node = None;
            }
            operation
        };
        blocks.iter().zip(outcomes).map(operation).collect()
    }

    /// Deletes a block.
    pub async fn delete(&self, multihash: Multihash) -> Operation {
        let invoked = self.clock.now_ns();
        let outcome = match self.client.delete(multihash).await {
            Ok(DeleteOutcome::Deleted) => self.done(Observation::Deleted),
            Ok(DeleteOutcome::Absent) => self.done(Observation::Absent),
            Err(error @ DeleteError::Unknown { .. }) => unknown(&error),
            Err(DeleteError::Unavailable(unavailable)) => refused(&unavailable),
            Err(error) => refused(&error),
        };
        self.operation(Action::Delete { key: key(&multihash) }, invoked, outcome)
    }

    /// Gets and verifies a block.
    pub async fn get(&self, multihash: Multihash, consistency: Consistency) -> Operation {
        let invoked = self.clock.now_ns();
        let outcome = match self.client.get(multihash, wire(consistency)).await {
            Ok(Some(block)) if *block.multihash() == multihash && multihash.names(block.bytes()) => {
                self.done(Observation::Present)
            }
            Ok(Some(_)) => self.done(Observation::Wrong),
            Ok(None) => self.done(Observation::Absent),
            Err(GetError::Unavailable(unavailable)) if is_wrong(&unavailable) => self.done(Observation::Wrong),
            Err(GetError::Unavailable(unavailable)) => refused(&unavailable),
            Err(error) => refused(&error),
        };
        self.operation(Action::Get { key: key(&multihash), consistency }, invoked, outcome)
    }

    /// Asks whether a block is visible.
    pub async fn stat(&self, multihash: Multihash, consistency: Consistency) -> Operation {
        let invoked = self.clock.now_ns();
        let outcome = match self.client.stat(multihash, wire(consistency)).await {
            Ok(Some(_)) => self.done(Observation::Present),
            Ok(None) => self.done(Observation::Absent),
            Err(StatError::Unavailable(unavailable)) => refused(&unavailable),
            Err(error) => refused(&error),
        };
        self.operation(Action::Stat { key: key(&multihash), consistency }, invoked, outcome)
    }

    /// Reads one page of the listing, starting after `after`.
    pub async fn list(&self, after: Option<Multihash>, limit: u32, consistency: Consistency) -> Operation {
        let cursor = after.map(|after| ListCursor { after, position: self.client.position() });
        let invoked = self.clock.now_ns();
        let outcome = match self.client.list(cursor, limit, wire(consistency)).await {
            Ok(page) => {
                let keys = page.blocks.iter().map(|block| key(&block.multihash)).collect();
                self.done(Observation::Listed { keys, last: page.next.is_none() })
            }
            Err(ListError::Unavailable(unavailable)) => refused(&unavailable),
            Err(error) => refused(&error),
        };
        self.operation(Action::List { after: after.as_ref().map(key), consistency }, invoked, outcome)
    }

    fn put_outcome(&self, outcome: Result<PutOutcome, PutError>) -> Outcome {
        match outcome {
            Ok(PutOutcome::Created) => self.done(Observation::Created),
            Ok(PutOutcome::AlreadyPresent) => self.done(Observation::AlreadyPresent),
            Err(error @ PutError::Unknown { .. }) => unknown(&error),
            Err(PutError::Unavailable(unavailable)) => refused(&unavailable),
            Err(error) => refused(&error),
        }
    }

    fn operation(&self, action: Action, invoked: u64, outcome: Outcome) -> Operation {
        let returned = self.clock.now_ns();
        let node = match outcome {
            Outcome::Done { .. } => self.responder().0,
            Outcome::Refused { .. } | Outcome::Unknown { .. } => self.node,
        };
        Operation { client: self.number, node, action, invoked, returned, outcome }
    }

    fn done(&self, effect: Observation) -> Outcome {
        Outcome::Done { position: self.responder().1, effect }
    }

    /// The node and position of the last response, unambiguous because a session performs one operation at a time.
    ///
    /// An empty list of blocks causes no request; the client's highest seen position is used then.
    fn responder(&self) -> (Option<u64>, Position) {
        match self.client.last_response() {
            Some((node, position)) => (Some(node.0), position),
            None => (self.node, self.client.position()),
        }
    }
}

fn put_of(block: &Block) -> Action {
    Action::Put { key: key(block.multihash()), bytes: block.bytes().len() as u64 }
}

const fn wire(consistency: Consistency) -> blockraft_client::Consistency {
    match consistency {
        Consistency::Local => blockraft_client::Consistency::Local,
        Consistency::Confirmed => blockraft_client::Consistency::Confirmed,
        Consistency::Linearizable => blockraft_client::Consistency::Linearizable,
    }
}

fn is_wrong(unavailable: &Unavailable) -> bool {
    unavailable.members.iter().any(|member| matches!(member.failure, MemberFailureKind::WrongBytes))
}

fn refused(error: &dyn core::fmt::Display) -> Outcome {
    Outcome::Refused { why: error.to_string() }
}

fn unknown(error: &dyn core::fmt::Display) -> Outcome {
    Outcome::Unknown { why: error.to_string() }
}

/// The time limit of an operation: shorter than injected faults, so that some operations run into them.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(8);
