//! What a change of voters asks for, and the open requests between members.

use core::sync::atomic::AtomicU64;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_peers::MembersError;
use blockraft_types::{ChangeRefusal, Membership, NodeId};
use tokio::sync::{Semaphore, broadcast};

use crate::error::{Error, ErrorKind};

pub(crate) enum Goal {
    Exactly(BTreeSet<NodeId>),
    Promote(NodeId),
    Demote(NodeId),
}

impl Goal {
    /// The voters that shall follow `current`. They are members, which limits the size of a request.
    pub(crate) fn voters(&self, current: &Membership) -> Result<BTreeSet<NodeId>, Error> {
        let member = |node: NodeId| match current.incarnation(node) {
            Some(_) => Ok(node),
            None => Err(refused(ChangeRefusal::NotAMember { node })),
        };
        let voters = current.voters.keys().copied();
        match self {
            Self::Exactly(ids) => ids.iter().copied().map(member).collect(),
            Self::Promote(id) => member(*id).map(|id| voters.chain([id]).collect()),
            Self::Demote(id) => member(*id).map(|id| voters.filter(|voter| *voter != id).collect()),
        }
    }
}

/// The open requests between this member and its peers.
pub(crate) struct VoterRequests {
    pub(crate) next_token: AtomicU64,
    pub(crate) responses: broadcast::Sender<(u64, Response)>,
    pub(crate) serving: Arc<Semaphore>,
}

impl VoterRequests {
    /// `first_token` must be random, so that a response to an earlier process matches no request.
    pub(crate) fn new(first_token: u64) -> Self {
        let (responses, serving) = (broadcast::Sender::new(REQUESTS_MAX), Arc::new(Semaphore::new(REQUESTS_MAX)));
        Self { next_token: AtomicU64::new(first_token), responses, serving }
    }
}

/// Why the leader refused, if it did.
pub(crate) type Response = Option<ChangeRefusal>;

pub(crate) fn refused(refusal: ChangeRefusal) -> Error {
    ErrorKind::Invalid.saying(MembersError::Refused(refusal))
}

/// Further requests and responses are dropped.
const REQUESTS_MAX: usize = 64;
