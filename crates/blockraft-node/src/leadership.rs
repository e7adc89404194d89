//! Transfers leadership at an operator's request.

use core::cmp::Reverse;
use core::time::Duration;

use blockraft_core::status::ProgressState;
use blockraft_types::{LogIndex, NodeId};
use blockraft_wire::client::{LeaderTransfer, TransferRefusal};
use tokio::time::{Instant, sleep, timeout};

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
        let (goal, deadline) = (self.status().commit_index(), Instant::now() + time_max);
        let to = loop {
            match self.successor(to, goal) {
                Err(TransferRefusal::Behind(_)) if Instant::now() < deadline => sleep(PAUSE).await,
                successor => break successor?,
            }
        };
        let mut roles = self.roles();
        self.transfer_leadership(to);
        let elected = roles.wait_for(|role| role.leader.is_some_and(|leader| leader != own));
        let _elected_or_late = timeout(time_max, elected).await.is_ok();
        if self.current_leader() == Some(to) {
            Ok(LeaderTransfer::Changed(to))
        } else {
            Err(TransferRefusal::NotElected(to))
        }
    }

    /// `wanted` if it can take over now, or the best voter that can. A successor holds the log up to `goal`.
    fn successor(&self, wanted: Option<NodeId>, goal: LogIndex) -> Result<NodeId, TransferRefusal> {
        if !self.is_leader() {
            return Err(TransferRefusal::NotLeader);
        }
        let (status, full) = (self.status(), self.full_members());
        let (core, membership) = (&status.driver.core, &status.driver.core.membership);
        let rank = |node: NodeId| {
            if !membership.voters.contains_key(&node) {
                let is_member = membership.learners.contains_key(&node) || membership.outgoing.contains_key(&node);
                return Err(if is_member {
                    TransferRefusal::NotAVoter(node)
                } else {
                    TransferRefusal::NotAMember(node)
                });
            }
            // The status of a new leader has no progress for a few ticks.
            let progress = core.progress.get(&node).ok_or(TransferRefusal::Behind(node))?;
            let is_connected = status.peers.iter().any(|peer| peer.node == node && peer.connected.is_some());
            if !is_connected || self.shared.election_ticks_min <= progress.silent_ticks {
                Err(TransferRefusal::Down(node))
            } else if full.contains(&node) {
                Err(TransferRefusal::DiskFull(node))
            } else if progress.match_index < goal || progress.state == ProgressState::Fenced {
                Err(TransferRefusal::Behind(node))
            } else {
                Ok((progress.match_index, Reverse(progress.silent_ticks)))
            }
        };
        if let Some(node) = wanted {
            return rank(node).map(|_| node);
        }
        let others = membership.voters.keys().copied().filter(|node| *node != status.node());
        let best = others.clone().filter_map(|node| Some((rank(node).ok()?, node))).max();
        best.map(|(_, node)| node).ok_or_else(|| {
            let mut refusals = others.filter_map(|node| rank(node).err());
            refusals
                .find(|refusal| matches!(refusal, TransferRefusal::Behind(_)))
                .unwrap_or(TransferRefusal::NoCandidate)
        })
    }
}

/// The pause between two checks of a voter that is catching up.
const PAUSE: Duration = Duration::from_millis(20);
