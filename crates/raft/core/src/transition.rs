//! Role transitions. The code of the current role requests a transition, and the `raft` module performs it.

use blockraft_types::NodeId;
use blockraft_types::message::CampaignReason;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoleTransition {
    /// Stay in the current role.
    Stay,
    /// Become a follower in the current term; `leader` is set if known.
    Follow { leader: Option<NodeId> },
    /// Start a pre-vote, to learn whether an election could be won.
    PreCampaign,
    /// Ask for votes in the next term.
    Campaign { reason: CampaignReason },
    /// Become the leader of the current term.
    Lead,
}
