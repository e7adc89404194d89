//! Proposes batches of commands: this node's own, here or at the leader, and those that other nodes forward.

use std::sync::{Arc, Weak};

use blockraft_blocks::Block;
use blockraft_catalog::ClusterVersion;
use blockraft_driver::forwarding::ForwardRoute;
use blockraft_node_core::member::decoded::{DecodedEntryBody, DecodedEntryCache};
use blockraft_node_core::member::forwarding::BatchOutcome;
use blockraft_node_core::tiering::TieringCatalog;
use blockraft_peers::{Forwarded, RetrySafety};
use blockraft_types::Term;
use blockraft_types::frames::node::ProposalRejection;
use bytes::Bytes;
use tokio::sync::OwnedSemaphorePermit;

use crate::driver::NodeRequests;
use crate::peers::stop_gate::{self, QuorumShutdownGate};

/// Proposes batches, unless the cluster is stopping.
#[derive(Debug)]
pub(crate) struct BatchProposer {
    pub(crate) requests: NodeRequests,
    pub(crate) decoded: Arc<DecodedEntryCache>,
    /// A weak handle to the catalog, so that tasks that exit shortly after the node don't keep the catalog open.
    rows: Weak<TieringCatalog>,
    stop_gate: QuorumShutdownGate,
}

impl BatchProposer {
    pub(crate) fn new(requests: NodeRequests, decoded: Arc<DecodedEntryCache>, rows: Weak<TieringCatalog>) -> Self {
        Self { requests, decoded, rows, stop_gate: QuorumShutdownGate::default() }
    }

    /// Whether this node has applied the newest cluster version.
    pub(crate) fn has_newest_version(&self) -> bool {
        let version = self.rows.upgrade().and_then(|rows| rows.cluster_version().ok());
        version.is_some_and(|version| version.value == ClusterVersion::NEWEST)
    }

    /// The refusal that writes get while the [shutdown gate](QuorumShutdownGate) is closed; `None` while it is open.
    pub(crate) fn refusal_before_stop(&self) -> Option<BatchOutcome> {
        let is_closed = self.stop_gate.is_closed(&*self.rows.upgrade()?, self.requests.driver());
        is_closed.then_some(BatchOutcome::NotProposed { reason: ProposalRejection::Stopping, leader: None })
    }

    /// Proposes a batch locally if this node is the leader, and otherwise forwards it to the leader. Doesn't retry.
    /// `permit` is released when the batch no longer delays other batches. `inlined` are the blocks in `body`, which
    /// this node has already hashed.
    pub(crate) async fn commit(
        &self,
        body: Bytes,
        inlined: &[Block],
        repeat: RetrySafety,
        permit: OwnedSemaphorePermit,
    ) -> BatchOutcome {
        let driver = self.requests.driver();
        let role = *driver.roles().borrow();
        match ForwardRoute::of(driver.node(), role) {
            ForwardRoute::Here { term } => self.propose(term, &self.decoded.decode_own(&body, inlined), body).await,
            ForwardRoute::To { leader, term } => {
                match self.requests.forward(leader, term, body, repeat, permit).await {
                    Ok(reply) => BatchOutcome::of_reply(reply),
                    Err(reason) => BatchOutcome::Unknown { reason },
                }
            }
            ForwardRoute::Nowhere => BatchOutcome::unsent(None),
        }
    }

    /// Proposes a batch that another node forwarded, and responds to that node.
    pub(crate) async fn serve(self: Arc<Self>, mut forwarded: Forwarded) {
        let role = *self.requests.driver().roles().borrow();
        let commands = core::mem::take(&mut forwarded.commands);
        let outcome = match BatchOutcome::refused_by(role) {
            Ok(()) => self.propose(forwarded.term, &self.decoded.decode(&commands), commands).await,
            Err(refused) => refused,
        };
        forwarded.respond(outcome.into_reply());
    }

    /// Proposes a batch, but only while the current term is `term`: the batch's sender may already have been told that
    /// this term is over. The caller decodes the body first, so that the consensus loop finds the commands in the
    /// cache.
    async fn propose(&self, term: Term, decoded: &DecodedEntryBody, body: Bytes) -> BatchOutcome {
        let has_writes = !decoded.requests().unwrap_or_default().iter().all(stop_gate::passes);
        if let Some(refusal) = self.refusal_before_stop().filter(|_| has_writes) {
            return refusal;
        }
        match BatchOutcome::of_proposal(self.requests.driver().propose_in(term, body).await) {
            // Don't acknowledge the write if the cluster has meanwhile begun to refuse writes for a shutdown: its entry
            // may have been committed after that point, and be missing from the final restore point.
            BatchOutcome::Committed { .. } if has_writes && self.refusal_before_stop().is_some() => {
                BatchOutcome::Unknown { reason: "the cluster began to stop during the write" }
            }
            outcome => outcome,
        }
    }
}
