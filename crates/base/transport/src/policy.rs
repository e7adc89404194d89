//! The policy by which a node may refuse an authenticated peer.

use core::fmt::Debug;

use blockraft_types::{Incarnation, NodeId};

use crate::peer::Peer;

/// Decides whether to admit a peer, from what the node knows about its id. Called once per connection, on both ends.
///
/// The handshake proves identity, never membership. An unknown id is admitted: it may belong to a member that this node
/// hasn't heard of yet and needs to elect a leader. Implementations must decide immediately, from memory.
///
/// A transport may call the policy from inside its own methods. So a policy must never call the transport, or take a
/// lock that is held during such a call.
pub trait IdentityPolicy: Debug + Send + Sync + 'static {
    /// Decides whether to admit a peer that has proved its identity.
    ///
    /// # Errors
    ///
    /// [`IdentityRefusal`] closes the connection and names the reason to the other end.
    fn admit(&self, peer: Peer) -> Result<(), IdentityRefusal>;

    /// Decides whether the admitted peer `newcomer` may replace `running`, a connected process with the same id and
    /// incarnation. `running` has responded after `newcomer` connected, so this isn't a restart: one of the two runs on
    /// a copy of the data directory.
    ///
    /// By default the newcomer replaces the other process.
    ///
    /// # Errors
    ///
    /// [`IdentityRefusal`] closes the newcomer's connection, and `running` stays connected. The newcomer is told the
    /// reason if [`admit`](Self::admit) refuses it from then on.
    fn admit_beside(&self, newcomer: Peer, running: Peer) -> Result<(), IdentityRefusal> {
        let _replaced = (newcomer, running);
        Ok(())
    }

    /// Reports that `node` has refused this node's identity after a dial.
    ///
    /// The identity of `node` is authenticated. The transport dials `node` again until its address is removed.
    ///
    /// Reporting `Removed` makes this node stop accepting writes. Report that reason only if this node dialled `node`
    /// at its configured address, and report it again after every such dial.
    fn refused_by(&self, node: NodeId, reason: IdentityRefusal) {
        let _nothing_to_do = (node, reason);
    }

    /// Whether the transport should report a [`Removed`](IdentityRefusal::Removed) refusal that comes from this
    /// incarnation of `node`. A process with a member's id but a different data directory belongs to another group, so
    /// its claim that this node was removed must be ignored.
    fn heeds_removal_by(&self, _node: NodeId, _incarnation: Incarnation) -> bool {
        true
    }
}

/// Why an authenticated peer is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IdentityRefusal {
    /// The peer's id is known with a different incarnation: its data directory was wiped, or was copied from one with
    /// an older certificate.
    OtherIncarnation,
    /// The peer's id belongs to a member that was removed from the cluster.
    Removed,
    /// Another process is already running as the same node: the refused process runs on a copy of that node's data
    /// directory.
    Superseded,
}

impl IdentityRefusal {
    /// Describes a peer's refusal of this node, as a phrase for
    /// [`Transport::connect_failure`](crate::Transport::connect_failure).
    #[doc(hidden)]
    #[must_use]
    pub const fn connect_failure(self) -> &'static str {
        match self {
            Self::OtherIncarnation => "it knows this node's id with another data directory",
            Self::Removed => "it reports this node as removed",
            Self::Superseded => "it reports that another process runs as this node",
        }
    }
}

/// Admits every peer.
///
/// **Not safe under Raft by itself:** a member whose directory was wiped returns under its old id, votes without its log,
/// and acknowledged writes can be lost. Refuse a known id with another incarnation, as `RaftNode` of `blockraft-raft` does.
#[derive(Clone, Copy, Debug, Default)]
pub struct AdmitAll;

impl IdentityPolicy for AdmitAll {
    fn admit(&self, _peer: Peer) -> Result<(), IdentityRefusal> {
        Ok(())
    }
}
