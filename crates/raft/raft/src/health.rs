//! Tracks the health of a member's peers.

use core::sync::atomic::AtomicU64;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use blockraft_transport::Peer;
use blockraft_types::{LogIndex, NodeId};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::error::Error;
use crate::external::report::{BlockHealth, StoreCondition};
use crate::message::{BlockStatus, StatusMessage, TransferFailure};
use crate::storage::files::FileStore;
use crate::versions::{GroupVersionTracker, Version};

/// Another member, as this member sees it. See [`RaftNode::peers`](crate::RaftNode::peers).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PeerHealth {
    /// The peer's id.
    pub id: NodeId,
    /// The address that this member dials.
    pub address: Option<String>,
    /// Whether the peer votes. Otherwise it is a learner.
    pub is_voter: bool,
    /// Whether the peer has a connection to this member, and has responded within the last three seconds.
    pub connected: bool,
    /// Why this member can't connect to the peer, if the transport knows.
    pub connect_failure: Option<String>,
    /// The time since the peer's last message; `None` if this member has received none since its own start.
    pub last_contact: Option<Duration>,
    /// The last log entry that the peer has reported as applied.
    pub last_applied: Option<LogIndex>,
    /// The number of committed log entries that the peer hasn't applied. For a connected peer, as of its last report.
    pub lag: Option<u64>,
    /// The index of the last log entry that the peer has stored. Set only on the leader.
    pub match_index: Option<LogIndex>,
    /// The [`app_version`](crate::App::app_version) that the peer has reported.
    pub app_version: Option<u32>,
    /// Why the last snapshot transfer to the peer failed, until one succeeds or five minutes pass.
    pub snapshot_error: Option<String>,
    /// The reported health of the peer's block store; `None` for an application without a block store.
    #[serde(default)]
    pub blocks: Option<BlockHealth>,
    /// Why the leader can't read the log entry that the peer needs next. Set only on the leader.
    ///
    /// The leader then transfers leadership, or sends a snapshot.
    #[serde(default)]
    pub log_error: Option<String>,
}

impl PeerHealth {
    /// Returns the text "is unreachable" for an error message, followed by the cause if it is known.
    pub(crate) fn unreachable_phrase(&self) -> String {
        let cause = self.connect_failure.as_ref().map(|cause| format!(" ({cause})"));
        format!("is unreachable{}", cause.unwrap_or_default())
    }
}

pub(crate) struct PeerHealthTracker {
    pub(crate) versions: GroupVersionTracker,
    /// Notify this to send the member's status to its peers immediately, instead of at the next interval.
    pub(crate) news: Notify,
    pub(crate) table: Mutex<HealthTable>,
    /// A counter that gives each query about the peers' block stores a new token. Its value is the latest token.
    pub(crate) block_queries: AtomicU64,
}

#[derive(Default)]
pub(crate) struct HealthTable {
    /// The last contact with each current member.
    pub(crate) contacts: BTreeMap<NodeId, PeerContact>,
    /// The latest snapshot transfer that failed on this member, keyed by the snapshot's receiver.
    pub(crate) failures: BTreeMap<NodeId, (Instant, TransferFailure)>,
    failure_count: u64,
    /// Each member's latest periodic report on its block store, with the process that sent it.
    pub(crate) blocks: BTreeMap<NodeId, (Peer, BlockHealth)>,
    pub(crate) store_conditions: BTreeMap<NodeId, (Peer, StoreCondition)>,
    /// The members that report a full block store because the volume with their replicated state is nearly full.
    pub(crate) full_volumes: BTreeSet<NodeId>,
    /// Each member's latest response to a query about its block store, with the process that sent it and the query's
    /// token.
    pub(crate) block_responses: BTreeMap<NodeId, (Peer, u64, BlockStatus)>,
    /// The process and the token of the last block store query received from each member.
    pub(crate) block_requesters: BTreeMap<NodeId, (Peer, u64)>,
}

#[derive(Default)]
pub(crate) struct PeerContact {
    pub(crate) heard: Option<Instant>,
    pub(crate) report: Option<PeerReport>,
}

pub(crate) struct PeerReport {
    pub(crate) process: Peer,
    pub(crate) status: StatusMessage,
    pub(crate) protocol: u32,
    /// This member's commit index when the report arrived, against which the peer's lag is measured. With the current
    /// commit index, every peer of a busy group would seem to lag.
    pub(crate) committed: LogIndex,
}

impl PeerHealthTracker {
    /// Creates the tracker. Fails if the group's stored application or protocol version is newer than `own`.
    pub(crate) async fn open(own: Version, files: &Arc<dyn FileStore>) -> Result<Self, Error> {
        let (news, table, block_queries) = Default::default();
        Ok(Self { versions: GroupVersionTracker::open(own, files).await?, news, table, block_queries })
    }

    pub(crate) fn heard(&self, from: NodeId) {
        if let Some(contact) = self.table.lock().contacts.get_mut(&from) {
            contact.heard = Some(Instant::now());
        }
    }

    pub(crate) fn transfer_failed(&self, receiver: NodeId, error: &io::Error) {
        let mut table = self.table.lock();
        table.failure_count += 1;
        let text = error.to_string().chars().take(FAILURE_CHARS_MAX).collect();
        let failure = TransferFailure { receiver, number: table.failure_count, text };
        table.failures.insert(receiver, (Instant::now(), failure));
        self.news.notify_one();
    }

    pub(crate) fn transfer_succeeded(&self, receiver: NodeId) {
        if self.table.lock().failures.remove(&receiver).is_some() {
            self.news.notify_one();
        }
    }
}

const FAILURE_CHARS_MAX: usize = 200;
