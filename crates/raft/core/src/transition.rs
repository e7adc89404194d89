//! Changes of role: a role requests the change, `raft` performs it.

use blockraft_types::NodeId;
use blockraft_types::message::CampaignReason;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoleTransition {
    /// Keep the role.
    Stay,
    /// Follow in the current term; `leader` is set if known.
    Follow { leader: Option<NodeId> },
    /// Ask whether an election could be won.
    PreCampaign,
    /// Ask for votes in the next term.
    Campaign { reason: CampaignReason },
    /// Lead the current term.
    Lead,
}
