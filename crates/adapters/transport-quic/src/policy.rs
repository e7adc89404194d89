//! The identity policy, by which a node can refuse a peer despite a valid certificate.

pub use blockraft_transport::policy::{AdmitAll, IdentityPolicy, IdentityRefusal};

use crate::refusal::ConnectionCloseReason;

impl ConnectionCloseReason {
    /// The identity policy's reason for this refusal, if the policy caused it.
    pub(crate) const fn identity(self) -> Option<IdentityRefusal> {
        match self {
            Self::OtherIncarnation => Some(IdentityRefusal::OtherIncarnation),
            Self::Removed => Some(IdentityRefusal::Removed),
            Self::Superseded => Some(IdentityRefusal::Superseded),
            Self::Handshake
            | Self::WrongRole
            | Self::MalformedHello
            | Self::HelloDisagrees
            | Self::NoCommonVersion
            | Self::UnexpectedNode
            | Self::Identity
            | Self::Settled
            | Self::Replaced
            | Self::Closing
            | Self::TooMany
            | Self::ProtocolViolation
            | Self::LostKey
            | Self::TooOld => None,
        }
    }

    pub(crate) const fn of_identity(reason: IdentityRefusal) -> Self {
        match reason {
            IdentityRefusal::OtherIncarnation => Self::OtherIncarnation,
            IdentityRefusal::Removed => Self::Removed,
            IdentityRefusal::Superseded => Self::Superseded,
        }
    }
}
