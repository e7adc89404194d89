//! A node's status, for operators and metrics.

use blockraft_catalog::row::CatalogState;
use blockraft_driver::status::DriverStatus;
use blockraft_node_core::member::config::Identity;
use blockraft_node_core::payloads::{QuorumSafetyMargin, ReplicationLag, reserve};
use blockraft_transport::PeerStatus;
use blockraft_types::{LogIndex, NodeId, Position, Role, Term};

/// The state of a node at one moment.
#[derive(Clone, Debug)]
pub struct Status {
    /// The node's identity.
    pub identity: Identity,
    /// Consensus: role, term, leader, positions, progress of the others.
    pub driver: DriverStatus,
    /// The catalog: last applied entry, number of visible blocks.
    pub catalog: CatalogState,
    /// The data plane: queues, leases and fetches, with their limits.
    pub exchange: blockraft_node_core::payloads::ExchangeStatus,
    /// The network: connected peers, data in flight.
    pub peers: Vec<PeerStatus>,
}

impl Status {
    /// The node's id.
    #[must_use]
    pub const fn node(&self) -> NodeId {
        self.identity.node
    }

    /// The node's role.
    #[must_use]
    pub const fn role(&self) -> Role {
        self.driver.role().role
    }

    /// The node's term.
    #[must_use]
    pub const fn term(&self) -> Term {
        self.driver.role().term
    }

    /// The leader of the current term, if known.
    #[must_use]
    pub const fn leader(&self) -> Option<NodeId> {
        self.driver.role().leader
    }

    /// The number of entries in the Raft log.
    #[must_use]
    pub const fn log_entries(&self) -> u64 {
        self.driver.log_entries
    }

    /// The last entry known to be committed.
    #[must_use]
    pub const fn commit_index(&self) -> LogIndex {
        self.driver.commit_index()
    }

    /// The replication lag of the members, about a second old; empty unless this node leads.
    #[must_use]
    pub fn lags(&self) -> &[ReplicationLag] {
        if self.role() == Role::Leader { &self.exchange.lags } else { &[] }
    }

    /// Whether the cluster can lose a voter without commits having to wait for another voter that is far behind.
    ///
    /// `None` unless this node is the leader and has measured the replication lag.
    #[must_use]
    pub fn reserve(&self) -> Option<QuorumSafetyMargin> {
        let lags = self.lags();
        (!lags.is_empty()).then(|| reserve(&self.driver.core.membership, lags))
    }

    /// The last entry applied.
    #[must_use]
    pub const fn last_applied(&self) -> Position {
        self.catalog.position
    }
}
