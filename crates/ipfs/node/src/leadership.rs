//! Transfers leadership at an operator's request.

use blockraft_core::Unfit;
use blockraft_peers::TransferPlan;
use blockraft_protocol::client::{LeaderTransfer, TransferRefusal};
use blockraft_types::{LogIndex, NodeId};
use tokio::time::Instant;

use crate::node::Node;

impl Node {
    /// Makes the voter `to` the leader, or else the most up-to-date other voter, and returns once it leads. Call this
    /// on the leader.
    ///
    /// Writes pause during a transfer. So unlike [`transfer_leadership`](Self::transfer_leadership), this method
    /// begins one only when the target is up and has caught up. It waits one request timeout for that, and another
    /// for the election.
    ///
    /// # Errors
    /// See [`TransferRefusal`].
    pub async fn change_leader(&self, to: Option<NodeId>) -> Result<LeaderTransfer, TransferRefusal> {
        let (own, time_max) = (self.shared.identity.node, self.shared.request_timeout);
        if self.is_leader() && to == Some(own) {
            return Ok(LeaderTransfer::AlreadySo(own));
        }
        // A fixed goal, because under load a follower is always a few entries behind.
        let plan = Transfer { node: self, wanted: to, goal: self.status().commit_index() };
        self.shared.requests.transfer_leadership(&plan, Instant::now() + time_max).await.map(LeaderTransfer::Changed)
    }

    /// `wanted` if it can take over now, or the best voter that can. A successor holds the log up to `goal`.
    fn successor(&self, wanted: Option<NodeId>, goal: LogIndex) -> Result<NodeId, TransferRefusal> {
        if !self.is_leader() {
            return Err(TransferRefusal::NotLeader);
        }
        let (status, full) = (self.status(), self.full_members());
        let (core, silence_max) = (&status.driver.core, self.shared.election_ticks_min);
        let is_connected = |node| status.peers.iter().any(|peer| peer.node == node && peer.connected.is_some());
        let check = |node: NodeId| match core.check_successor(node, goal, silence_max) {
            Err(Unfit::NotAVoter) if core.membership.incarnation(node).is_some() => {
                Err(TransferRefusal::NotAVoter(node))
            }
            Err(Unfit::NotAVoter) => Err(TransferRefusal::NotAMember(node)),
            // The status of a new leader has no progress for a few ticks.
            _ if !core.progress.contains_key(&node) => Err(TransferRefusal::Behind(node)),
            fit if fit == Err(Unfit::Silent) || !is_connected(node) => Err(TransferRefusal::Down(node)),
            _ if full.contains(&node) => Err(TransferRefusal::DiskFull(node)),
            // Under load, a follower nearly always waits for the payload of a recent entry.
            Ok(()) | Err(Unfit::WaitingForPayload) => Ok(node),
            Err(_) => Err(TransferRefusal::Behind(node)),
        };
        if let Some(node) = wanted {
            return check(node);
        }
        core.successors(silence_max).into_iter().find_map(|node| check(node).ok()).ok_or_else(|| {
            let others = core.membership.voters.keys().filter(|node| **node != status.node());
            let mut refusals = others.filter_map(|node| check(*node).err());
            refusals
                .find(|refusal| matches!(refusal, TransferRefusal::Behind(_)))
                .unwrap_or(TransferRefusal::NoCandidate)
        })
    }
}

/// A single attempt at the leader.
struct Transfer<'a> {
    node: &'a Node,
    wanted: Option<NodeId>,
    goal: LogIndex,
}

impl TransferPlan for Transfer<'_> {
    type Error = TransferRefusal;

    const REPEATS: bool = false;

    fn target(&self) -> Result<NodeId, TransferRefusal> {
        self.node.successor(self.wanted, self.goal)
    }

    fn is_temporary(refusal: &TransferRefusal) -> bool {
        matches!(refusal, TransferRefusal::Behind(_))
    }

    fn not_elected(to: NodeId) -> TransferRefusal {
        TransferRefusal::NotElected(to)
    }
}
