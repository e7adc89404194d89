//! Requests about the IPFS network, sent to a specific member or to any member that accepts them.

use std::collections::BTreeSet;
use std::time::Duration;

use blockraft_protocol::client::swarm::{FetchStatus, SwarmFailureKind, SwarmOperation, SwarmResult};
use blockraft_protocol::client::{GiveUpReason, Response};
use blockraft_types::frames::EncodeError;
use blockraft_types::frames::frame::Frame;
use blockraft_types::{NodeId, Position};
use bytes::Bytes;
use thiserror::Error;
use tokio::time::Instant;

use crate::attempts::RetryState;
use crate::client::Client;
use crate::pins::{DagError, failure};
use crate::pool::{AttemptError, ClusterRequestError, MemberResponse, RequestKind};
use crate::typed_request::{DecodedResponse, TypedRequest};
use crate::unavailable::{MemberFailureKind, Unavailable};

/// Why a request about fetches, IPNS keys or names failed.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum SwarmError {
    /// The cluster didn't respond, refused the request, or runs an older release; or the pin can't be added.
    #[error(transparent)]
    Cluster(#[from] DagError),
    /// The member that must handle the request is unreachable.
    #[error("node {node} is not available: {failure}")]
    Away {
        /// The unreachable member.
        node: NodeId,
        /// Why the member couldn't be reached.
        failure: MemberFailureKind,
    },
    /// No member can handle the request: each one is down, or lacks a required setting.
    #[error("no member can serve the request ({})", reasons.join("; "))]
    NoMember {
        /// For each member, why it can't handle the request.
        reasons: Vec<String>,
    },
    /// The member tried and failed.
    #[error("node {node}: {cause}")]
    Failed {
        /// The member at which the request failed.
        node: NodeId,
        /// The kind of failure, which tells the caller what to do.
        fault: SwarmFailureKind,
        /// The reason, as the node reports it.
        cause: String,
    },
    /// The request can't be carried out as it is.
    #[error("{reason}")]
    Invalid {
        /// What is wrong with the request.
        reason: String,
    },
    /// The fetch of a DAG from the IPFS network stopped before all blocks arrived.
    #[error("the fetch stopped before all blocks arrived: {reason}")]
    Unfetched {
        /// The reason, including the peers that were asked.
        reason: String,
        /// The status of the fetch when it stopped.
        status: Box<FetchStatus>,
    },
    /// No member that responds has the key.
    #[error("there is no key {name:?}{}", if unasked.is_empty() { "" } else { " at the members that respond" })]
    NoKey {
        /// The name of the key.
        name: String,
        /// The members that didn't list their keys, and so may have this key.
        unasked: Vec<NodeId>,
    },
    /// Members hold different keys under one name; see [`KeySet::of_member`](crate::KeySet::of_member).
    #[error("members hold different keys under the name {name:?} ({})", keys.join("; "))]
    Conflict {
        /// The name under which the members hold different keys.
        name: String,
        /// For each conflicting key, a sentence with its IPNS name and the members that have it.
        keys: Vec<String>,
    },
}

/// The value of an IPNS name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ResolvedName {
    /// `/ipfs/CID`, optionally followed by a path.
    pub path: String,
    /// How long the value may be cached.
    pub ttl: Duration,
}

impl Client {
    /// Follows an IPNS name or a DNSLink domain, with or without `/ipns/`, at any member with a swarm.
    ///
    /// # Errors
    ///
    /// [`SwarmError`], at the latest 90 seconds after [`request_time_max`](crate::ClientOptions::request_time_max).
    pub async fn resolve_name(&self, name: &str, may_be_cached: bool) -> Result<ResolvedName, SwarmError> {
        let name = ["/ipns/", "ipns://"].iter().find_map(|prefix| name.strip_prefix(prefix)).unwrap_or(name);
        let (name, below) = name.split_at(name.find('/').unwrap_or(name.len()));
        match self.ask_any(&SwarmOperation::Resolve { name: name.to_owned(), may_be_cached }).await? {
            MemberResponse { result: SwarmResult::Resolved { path, ttl_seconds }, .. } => {
                let start = if below.is_empty() { &path } else { path.trim_end_matches('/') };
                Ok(ResolvedName { path: format!("{start}{below}"), ttl: Duration::from_secs(ttl_seconds) })
            }
            MemberResponse { node, .. } => Err(unexpected(node)),
        }
    }

    /// Sends the request to one member after another, until it reaches one whose settings allow the request.
    pub(crate) async fn ask_any(&self, operation: &SwarmOperation) -> Result<MemberResponse<SwarmResult>, SwarmError> {
        let (kind, time_max) = self.kind_and_timeout(operation);
        let mut attempts = RetryState::new(time_max);
        let mut declined = BTreeSet::new();
        let begun = Instant::now();
        loop {
            let (node, cause) = match self.pool.ask(operation, kind, &mut attempts).await {
                Ok(MemberResponse { node, result: SwarmResult::Failed(SwarmFailureKind::Off, cause) }) => (node, cause),
                Ok(MemberResponse { node, result }) => {
                    return Ok(MemberResponse { node, result: succeeded(node, result)? });
                }
                Err(ClusterRequestError::TooLarge(error)) => {
                    return Err(SwarmError::Invalid { reason: error.to_string() });
                }
                Err(error) => return Err(failure(error).into()),
            };
            attempts.failed(node, MemberFailureKind::Declined { cause: cause.into() });
            if declined.insert(node) {
                // Refresh the member list from this node: the member that can handle the request may not be in the
                // client's configuration.
                self.status_of(node).await.iter().for_each(|status| self.pool.learn(status));
                continue;
            }
            // A member has declined the request for the second time, so the client has gone through all members. Retry
            // only if one that hasn't declined may still accept the request.
            let mut others = attempts.unavailable(&self.pool.known_members.slots()).members;
            let reasons = others.iter().map(|member| format!("node {}: {}", member.node, member.failure));
            let reasons = reasons.collect();
            others.retain(|member| !matches!(member.failure, MemberFailureKind::Declined { .. }));
            let is_dialled = begun.elapsed() < self.pool.options.connect_time_max
                && others.iter().any(|member| matches!(member.failure, MemberFailureKind::Connecting));
            if !is_dialled && (Unavailable { members: others }).is_unreachable() {
                return Err(SwarmError::NoMember { reasons });
            }
        }
    }

    /// Asks one member, once.
    pub(crate) async fn ask_member(&self, node: NodeId, operation: &SwarmOperation) -> Result<SwarmResult, SwarmError> {
        let slot = self
            .pool
            .known_members
            .slot(node)
            .ok_or(SwarmError::Away { node, failure: MemberFailureKind::NoResponse })?;
        let (kind, time_max) = self.kind_and_timeout(operation);
        let begun = Instant::now();
        loop {
            return Err(match self.pool.attempt(&slot, operation, kind, begun + time_max).await {
                Ok(result) => return succeeded(node, result),
                // The connection is still being established in the background, so try again until the connect timeout.
                Err(AttemptError::Elsewhere(MemberFailureKind::Connecting))
                    if begun.elapsed() < self.pool.options.connect_time_max.min(time_max) =>
                {
                    continue;
                }
                Err(AttemptError::Refused(GiveUpReason::Malformed)) => DagError::TooOld { node }.into(),
                Err(AttemptError::Refused(reason)) => DagError::Refused { node, reason }.into(),
                Err(AttemptError::Unknown(_)) if kind != RequestKind::Read => DagError::Unknown { node }.into(),
                Err(
                    AttemptError::Elsewhere(failure_kind)
                    | AttemptError::Later(failure_kind)
                    | AttemptError::Unknown(failure_kind),
                ) => SwarmError::Away { node, failure: failure_kind },
                Err(AttemptError::TooLarge(error)) => SwarmError::Invalid { reason: error.to_string() },
            });
        }
    }

    /// Whether a request changes something, and how long it may take.
    fn kind_and_timeout(&self, operation: &SwarmOperation) -> (RequestKind, Duration) {
        let time_max = self.pool.options.request_time_max;
        match operation {
            SwarmOperation::Resolve { .. } => (RequestKind::Read, time_max.saturating_add(DHT_TIME)),
            SwarmOperation::Publish { .. } | SwarmOperation::PublishWith { .. } => {
                (RequestKind::Repeatable, time_max.saturating_add(DHT_TIME))
            }
            SwarmOperation::Fetch(_)
            | SwarmOperation::FetchOf(..)
            | SwarmOperation::Keys(_)
            | SwarmOperation::ExportKey(_) => (RequestKind::Read, time_max),
            _ => (RequestKind::Repeatable, time_max),
        }
    }
}

pub(crate) const fn unexpected(node: NodeId) -> SwarmError {
    SwarmError::Cluster(DagError::Unexpected { node })
}

fn succeeded(node: NodeId, result: SwarmResult) -> Result<SwarmResult, SwarmError> {
    match result {
        SwarmResult::Failed(fault, cause) => Err(SwarmError::Failed { node, fault, cause }),
        result => Ok(result),
    }
}

impl TypedRequest for SwarmOperation {
    type Output = SwarmResult;

    fn encode(&self, _position: Position) -> Result<Frame, EncodeError> {
        self.encode()
    }

    fn response_bytes(&self) -> u64 {
        0
    }

    fn read(&self, head: Bytes, tail: Bytes) -> Option<DecodedResponse<SwarmResult>> {
        if let Ok((position, result)) = SwarmResult::decode_parts(head.clone(), tail.clone()) {
            return Some(DecodedResponse::Success { position, result });
        }
        let Response::Refused(refusal) = Response::decode_parts(head, tail).ok()? else { return None };
        Some(DecodedResponse::Refused(refusal))
    }

    /// Returns true because most swarm responses have no log position, so they must not be recorded as the last
    /// response.
    fn is_status(&self) -> bool {
        true
    }
}

/// The time added to the request timeout for resolving or publishing an IPNS name. It is longer than a node spends on
/// one DHT record.
const DHT_TIME: Duration = Duration::from_secs(90);
