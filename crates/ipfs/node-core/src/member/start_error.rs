//! The errors that keep a node from starting.

use blockraft_catalog::catalog::OpenError;
use blockraft_driver::LogStateAlignmentError;
use blockraft_driver::driver::StartError as DriverStartError;
use blockraft_driver::log_thread::StartLogError;
use blockraft_driver::rollback_check::RolledBack;
use blockraft_log::{CreateGroupError, LoadError, ReadError};
use blockraft_types::{ChainDigest, GroupId, LogIndex, NodeId};
use thiserror::Error;

use crate::member::lost_tail::LostLogTailError;
use crate::payloads::config::ConfigError;

/// Why a node didn't start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The node isn't among the initial members of its group, and isn't configured to join.
    #[error("node {node} is not an initial member of its group, and is not configured to join")]
    NotAMember {
        /// The node.
        node: NodeId,
    },
    /// The node was removed from its group, for ever.
    #[error("node {node} was removed from its group by entry {index}, permanently; a new node needs a new id")]
    Removed {
        /// The node.
        node: NodeId,
        /// The log index of the last applied membership, in which the node is marked as removed.
        index: LogIndex,
    },
    /// The group has this node id registered with another incarnation, that is, with a different data directory.
    #[error("the cluster knows node {node} with a different data directory (incarnation mismatch)")]
    OtherIncarnation {
        /// The node.
        node: NodeId,
    },
    /// This node's disks were rolled back: another member has seen it in a later state than they now hold.
    #[error(transparent)]
    BehindItsPast(#[from] RolledBack),
    /// The log has lost its tail, and the node can't recover.
    #[error(transparent)]
    LostTail(#[from] LostLogTailError),
    /// Two settings of the data plane contradict each other.
    #[error("the data plane's settings are inconsistent")]
    ExchangeConfig(#[source] ConfigError),
    /// The group's log couldn't be made.
    #[error("creating the log of group {group}")]
    CreateLog {
        /// The group.
        group: GroupId,
        /// The error of the log.
        #[source]
        source: CreateGroupError,
    },
    /// The log couldn't be loaded.
    #[error("loading the log of group {group}")]
    LoadLog {
        /// The group.
        group: GroupId,
        /// The error of the log.
        #[source]
        source: LoadError,
    },
    /// The log couldn't be read completely.
    #[error("reading the log of group {group}")]
    ReadLog {
        /// The group.
        group: GroupId,
        /// The error of the log.
        #[source]
        source: ReadError,
    },
    /// The log belongs to another cluster, or to a group with other initial members, than the configuration says.
    #[error("the log belongs to another cluster or other initial members: it begins with {found:?}, not {expected:?}")]
    ForeignLog {
        /// The chain digest at the start of the log.
        found: ChainDigest,
        /// The chain digest that the configuration implies.
        expected: ChainDigest,
    },
    /// The catalog couldn't be opened.
    #[error("opening the catalog")]
    Catalog(#[source] OpenError),
    /// The installation of a snapshot, interrupted by a crash, couldn't be finished.
    #[error("resetting the log to the catalog's last applied entry")]
    Reconcile(#[source] LogStateAlignmentError),
    /// The log's threads couldn't be started.
    #[error("starting the log's threads")]
    LogThread(#[source] StartLogError),
    /// Consensus refused to start: log and catalog don't match.
    #[error("starting consensus")]
    Driver(#[source] DriverStartError),
}
