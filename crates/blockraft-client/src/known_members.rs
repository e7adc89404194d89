//! The members that a client knows, from its configuration and from the cluster.
//!
//! A cluster may replace all its members one by one while a client runs. So the client learns the members of the newest
//! membership that a node reports, and forgets learnt members when the newest membership no longer names them.
//! Configured members stay. If the cluster reports another address for a member, the client dials both addresses.

use std::sync::Arc;
use std::time::Duration;

use blockraft_protocol::client::NodeStatus;
use blockraft_transport::PeerAddress;
use blockraft_types::{LogIndex, NodeId};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::config::{MemberAddress, UnlistedMemberPolicy};
use crate::dial::Dialer;
use crate::member_handle::MemberHandle;

/// The members that a client may ask.
#[derive(Debug)]
pub(crate) struct KnownMembers {
    dialer: Arc<dyn Dialer>,
    others: UnlistedMemberPolicy,
    configured: usize,
    state: Mutex<MemberListState>,
}

#[derive(Debug)]
struct MemberListState {
    /// The handles of all known members, with the configured members first.
    slots: Arc<[Arc<MemberHandle>]>,
    /// The commit index of the newest member list that a node has reported. Older lists are ignored.
    as_of: LogIndex,
    asked_at: Instant,
}

impl KnownMembers {
    pub(crate) fn new(dialer: Arc<dyn Dialer>, members: Vec<MemberAddress>, others: UnlistedMemberPolicy) -> Self {
        let slots: Arc<[_]> =
            members.into_iter().map(|member| Arc::new(MemberHandle::new(member, dialer.clone()))).collect();
        let configured = slots.len();
        let state = MemberListState { slots, as_of: LogIndex::ZERO, asked_at: Instant::now() };
        Self { dialer, others, configured, state: Mutex::new(state) }
    }

    pub(crate) fn slots(&self) -> Arc<[Arc<MemberHandle>]> {
        Arc::clone(&self.state.lock().slots)
    }

    pub(crate) fn slot(&self, node: NodeId) -> Option<Arc<MemberHandle>> {
        self.state.lock().slots.iter().find(|slot| slot.member.node == node).map(Arc::clone)
    }

    /// Updates the known members from a node's `status`, unless a status with a higher commit index was seen before.
    pub(crate) fn learn(&self, status: &NodeStatus) {
        let Some(group) = status.groups.first().filter(|_| self.others == UnlistedMemberPolicy::Learn) else { return };
        let mut state = self.state.lock();
        if group.commit_index < state.as_of {
            return;
        }
        state.as_of = group.commit_index;
        let names = |node: NodeId| group.members.iter().any(|member| member.node == node);
        let (configured, learnt) = state.slots.split_at(self.configured.min(state.slots.len()));
        let kept = learnt.iter().filter(|slot| names(slot.member.node));
        let mut slots: Vec<Arc<MemberHandle>> = configured.iter().chain(kept).map(Arc::clone).collect();
        for member in &group.members {
            // Skip a member that is reported without a usable address. If the client already has an address for it,
            // that one stays.
            let told = member.address.filter(|address| !address.ip().is_unspecified());
            let Some(address) = told.map(PeerAddress::from) else { continue };
            if let Some(slot) = slots.iter().find(|slot| slot.member.node == member.node) {
                slot.learn(address);
                continue;
            }
            tracing::debug!(node = %member.node, %address, "learnt_of_member");
            let member = MemberAddress { node: member.node, address };
            slots.push(Arc::new(MemberHandle::new(member, Arc::clone(&self.dialer))));
        }
        state.slots = slots.into();
    }

    /// Whether the member list is due for a refresh: `interval` has passed since the last one. If so, restarts the
    /// interval.
    pub(crate) fn is_due(&self, interval: Duration) -> bool {
        let mut state = self.state.lock();
        let is_due = self.others == UnlistedMemberPolicy::Learn && interval <= state.asked_at.elapsed();
        if is_due {
            state.asked_at = Instant::now();
        }
        is_due
    }
}

/// How often an active client refreshes its member list. All members may get new addresses in quick succession. If the
/// client hasn't learnt the first new address by the time the last member moves, it can no longer find any member.
pub(crate) const ASKED_EVERY: Duration = Duration::from_secs(2);
