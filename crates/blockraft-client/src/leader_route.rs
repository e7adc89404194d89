//! Decides when small writes go straight to the leader.
//!
//! Every write passes through the leader, and a follower in between costs a round trip. At the leader, the small blocks of
//! all clients also share their transfers and syncs. Large blocks and reads stay with the client's current member, so that their load spreads over
//! the cluster.
//!
//! A follower learns of a commit later than the leader, and a read there waits for the client's earlier writes. So only
//! a client whose requests are nearly all small writes takes this route.

use std::sync::Arc;
use std::time::Duration;

use blockraft_protocol::client::NodeStatus;
use blockraft_types::{NodeId, Term};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::known_members::KnownMembers;
use crate::member_handle::MemberHandle;
use crate::typed_request::SMALL_BYTES_MAX;

/// Tracks the current leader and the client's recent requests, to decide whether small writes go directly to the
/// leader.
#[derive(Debug)]
pub(crate) struct LeaderRoute(Mutex<LeaderRouteState>);

#[derive(Debug)]
struct LeaderRouteState {
    is_allowed: bool,
    /// The highest term for which a node has reported a leader, and that leader.
    leader: Option<(Term, NodeId)>,
    /// How strongly recent requests favour the leader route: small writes raise the score, and other requests lower it.
    score: usize,
    /// When a request that was sent directly to the leader last failed.
    failed_at: Option<Instant>,
    /// Which leader was last dialled, and when.
    dialled: Option<(NodeId, Instant)>,
}

impl LeaderRoute {
    pub(crate) const fn new(is_allowed: bool) -> Self {
        Self(Mutex::new(LeaderRouteState { is_allowed, leader: None, score: 0, failed_at: None, dialled: None }))
    }

    pub(crate) fn allow(&self, is_allowed: bool) {
        self.0.lock().is_allowed = is_allowed;
    }

    /// Adopts the leader that a node reports, unless a later term's leader is known.
    pub(crate) fn learn(&self, status: &NodeStatus) {
        let reported = status.groups.first().and_then(|group| Some((group.term, group.leader?)));
        let mut state = self.0.lock();
        state.leader = state.leader.max(reported);
    }

    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.0.lock().leader.map(|(_, leader)| leader)
    }

    /// The maximum block size that counts as a small write while `requests` other requests of this client are in
    /// flight.
    ///
    /// Nodes inline blocks over 4 KiB only under light load. Sending a block that isn't inlined to the leader still
    /// saves a round trip, but the leader must then send its bytes to all members. So a busy client sends such blocks
    /// to its current member.
    pub(crate) const fn block_bytes_max(requests: usize) -> usize {
        if requests < REQUESTS_MANY { QUIET_BYTES_MAX } else { SMALL_BYTES_MAX }
    }

    /// Records a request and its number of small writes, and returns the leader if the request should go there instead
    /// of to `current`. The leader is chosen only if it is already connected, because the client may be unable to reach
    /// it.
    pub(crate) fn choose(
        &self,
        small_writes: usize,
        current: NodeId,
        known_members: &KnownMembers,
    ) -> Option<Arc<MemberHandle>> {
        let mut state = self.0.lock();
        if small_writes == 0 {
            state.score = state.score.saturating_sub(OTHER_REQUEST_COST);
            return None;
        }
        let is_wanted = state.is_allowed && state.score >= SCORE_MIN && !state.failed_at.is_some_and(is_recent);
        state.score = SCORE_MAX.min(state.score + small_writes);
        let (_, leader) = state.leader.filter(|(_, leader)| is_wanted && *leader != current)?;
        let slot = known_members.slot(leader)?;
        if slot.is_ready() {
            return Some(slot);
        }
        if !state.dialled.is_some_and(|(dialled, at)| dialled == leader && is_recent(at)) {
            state.dialled = Some((leader, Instant::now()));
            slot.dial_in_background();
        }
        None
    }

    /// Disables the leader route for a while, after a request has failed at the leader.
    pub(crate) fn failed(&self) {
        self.0.lock().failed_at = Some(Instant::now());
    }
}

fn is_recent(moment: Instant) -> bool {
    moment.elapsed() < PAUSE
}

/// A client counts as busy when it has this many requests in flight.
const REQUESTS_MANY: usize = 8;

/// The maximum block size in bytes for which a put counts as a small write while the client has few requests in flight.
/// It equals the largest block that the `blockraft` binary stores inline in the log.
const QUIET_BYTES_MAX: usize = 16 << 10;

/// The minimum score, in small writes, at which opening an additional connection to the leader is worthwhile.
const SCORE_MIN: usize = 16;
const SCORE_MAX: usize = 2 * SCORE_MIN;

/// How much a request that isn't a small write lowers the score. Each small write raises it by one.
const OTHER_REQUEST_COST: usize = 16;

/// How long the client stops sending writes directly to the leader after such a write has failed. This is also the
/// minimum time between two dials of the same leader.
const PAUSE: Duration = Duration::from_secs(10);
