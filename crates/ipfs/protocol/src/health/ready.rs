//! Whether a load balancer should send requests to a node.

use blockraft_types::NodeId;

use crate::client::{Connection, GroupStatus, StoreHealth};
use crate::health::diagnosis::store_problem;
use crate::health::problem::ProblemKind;
use crate::health::quorum::{is_member, is_quorum};

/// What a node knows about its own readiness.
///
/// A node that is still looking for missing blocks is ready: it fetches any block that a read needs.
#[derive(Clone, Debug)]
pub struct ReadinessInputs {
    /// The node's status.
    pub group: GroupStatus,
    /// The voter that told this node that it has been removed from the cluster, if any.
    pub superseded_by: Option<NodeId>,
    /// The state of the node's block store.
    pub store: StoreHealth,
    /// The members whose block stores are known not to accept writes.
    pub unwritable: Vec<NodeId>,
    /// Whether the node can't read the bucket while other members can.
    pub lacks_bucket_alone: bool,
    /// Whether another cluster has replaced this one; `None` until the node has checked the bucket.
    pub is_replaced: Option<bool>,
    /// The result of a test linearizable read, which includes waiting for the cluster-wide settings.
    pub read: Result<(), String>,
}

impl ReadinessInputs {
    /// Checks whether the node is ready.
    ///
    /// # Errors
    /// Returns why the node isn't ready. The message is available without authentication, so it includes no addresses
    /// or bucket errors.
    pub fn check(&self) -> Result<(), String> {
        if self.superseded_by.is_some_and(|by| !is_member(&self.group, by)) {
            return Err(ProblemKind::Replaced.to_string());
        }
        if self.superseded_by.is_some() {
            return Err(format!("the node {}", ProblemKind::Removed(self.superseded_by)));
        }
        if self.group.leader.is_none() {
            return Err("the node knows no leader".to_owned());
        }
        // An unwritable store makes this node unready only if the other members can still accept writes. Otherwise,
        // taking it out of service would just stop its reads too.
        let takes_writes = |node| {
            let is_up = self.group.members.iter().any(|it| it.node == node && it.connection == Connection::Up);
            is_up && !self.unwritable.contains(&node)
        };
        if let Some(problem) = store_problem(self.store, None).filter(|_| is_quorum(&self.group, takes_writes)) {
            return Err(format!("the node {problem}"));
        }
        if self.lacks_bucket_alone {
            return Err("other members can read the bucket, and this one can't: see `blockraft bucket status`".into());
        }
        self.read.clone()?;
        match self.is_replaced {
            Some(false) => Ok(()),
            Some(true) => Err(format!("{}: see `blockraft bucket status`", ProblemKind::Replaced)),
            None => Err("the node is checking the bucket".to_owned()),
        }
    }
}
