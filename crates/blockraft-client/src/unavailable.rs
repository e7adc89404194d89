//! Temporary failures: no member has carried out an operation in time.

use core::fmt;
use std::sync::Arc;

use blockraft_protocol::client::{Refusal, RetryLaterReason};
use blockraft_transport::PeerAddress;
use blockraft_transport_quic::ConnectError;
use blockraft_types::NodeId;
use thiserror::Error;

/// No member carried out the operation in the time allowed.
#[derive(Clone, Debug)]
pub struct Unavailable {
    /// The most informative failure of each member tried, in the order of the configuration.
    pub members: Vec<MemberFailure>,
}

/// The failure of a member.
#[derive(Clone, Debug)]
pub struct MemberFailure {
    /// The id of the member that failed.
    pub node: NodeId,
    /// The member's address.
    pub address: PeerAddress,
    /// The kind of failure.
    pub failure: MemberFailureKind,
}

/// The kinds of failures of a member.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum MemberFailureKind {
    /// No process listens at the address.
    #[error("nobody listens there")]
    NobodyListens,
    /// The connection failed.
    #[error("{}", chain(.0.as_ref()))]
    Connect(Arc<ConnectError>),
    /// No connection was established in time.
    #[error("no connection yet")]
    Connecting,
    /// Another node responds at the address.
    #[error("{}", describe_responder(*found))]
    OtherNode {
        /// The id of the node that responded instead of the expected member.
        found: NodeId,
    },
    /// The member refuses the client's key, which has been revoked.
    #[error("the node refuses this client's key, which was revoked (reported as lost)")]
    LostKey,
    /// No response came, or the connection ended.
    #[error("no answer")]
    NoResponse,
    /// The member was too busy.
    #[error("the node is busy")]
    Busy,
    /// The member refused the request temporarily.
    #[error("{0}")]
    Refused(Refusal),
    /// The member has no readable copy of a block for now.
    #[error("the node's copy of the block can't be read")]
    Unreadable,
    /// The bytes from the member don't match the block's hash.
    #[error("the node sent wrong bytes")]
    WrongBytes,
    /// The response doesn't match the request.
    #[error("the node's response is malformed")]
    Malformed,
    /// A block exists, but only in the cluster's bucket, which fails for this member.
    #[error("the block exists, but can't be read from the bucket: {cause}")]
    Bucket {
        /// The failure, as the member reports it.
        cause: Arc<str>,
    },
    /// The member's settings don't allow the request.
    #[error("{cause}")]
    Declined {
        /// The missing setting, as the member reports it.
        cause: Arc<str>,
    },
}

impl MemberFailureKind {
    pub(crate) const fn may_lack_space(&self) -> bool {
        matches!(
            self,
            Self::Refused(Refusal::RetryLater {
                reason: RetryLaterReason::DiskFull | RetryLaterReason::NotEnoughCopies
            })
        )
    }

    /// Whether this failure should be reported instead of the `later` one from the same member. An explicit error from
    /// a member says more than a later timeout, and stays true when the member stops responding.
    pub(crate) const fn outweighs(&self, later: &Self) -> bool {
        let told = matches!(
            self,
            Self::Unreadable
                | Self::WrongBytes
                | Self::Malformed
                | Self::Refused(_)
                | Self::LostKey
                | Self::Bucket { .. }
                | Self::Declined { .. }
        );
        told && matches!(later, Self::NoResponse | Self::Busy | Self::Connecting)
    }
}

impl Unavailable {
    /// Whether no member could even be connected: the cluster is down, or the addresses are wrong.
    #[must_use]
    pub fn is_unreachable(&self) -> bool {
        self.members.iter().all(|member| match member.failure {
            MemberFailureKind::NobodyListens
            | MemberFailureKind::Connect(_)
            | MemberFailureKind::Connecting
            | MemberFailureKind::OtherNode { .. }
            | MemberFailureKind::LostKey => true,
            MemberFailureKind::NoResponse
            | MemberFailureKind::Busy
            | MemberFailureKind::Refused(_)
            | MemberFailureKind::Unreadable
            | MemberFailureKind::Bucket { .. }
            | MemberFailureKind::Declined { .. }
            | MemberFailureKind::WrongBytes
            | MemberFailureKind::Malformed => false,
        })
    }
}

impl Unavailable {
    /// Whether no member gave any sign of life, not even a refusal or the certificate of another cluster.
    #[must_use]
    pub fn is_silent(&self) -> bool {
        self.members.iter().all(|member| match &member.failure {
            MemberFailureKind::NobodyListens | MemberFailureKind::Connecting => true,
            MemberFailureKind::Connect(error) => {
                matches!(**error, ConnectError::Dial { .. } | ConnectError::TimedOut { .. })
            }
            MemberFailureKind::OtherNode { .. }
            | MemberFailureKind::LostKey
            | MemberFailureKind::NoResponse
            | MemberFailureKind::Busy
            | MemberFailureKind::Refused(_)
            | MemberFailureKind::Unreadable
            | MemberFailureKind::Bucket { .. }
            | MemberFailureKind::Declined { .. }
            | MemberFailureKind::WrongBytes
            | MemberFailureKind::Malformed => false,
        })
    }

    /// Whether full disks may be the cause. This includes a node that waits for block copies on its peers, since it
    /// can't tell why they are missing.
    #[doc(hidden)]
    #[must_use]
    pub fn may_lack_space(&self) -> bool {
        self.members.iter().any(|member| member.failure.may_lack_space())
    }

    /// The error message, without the failures of the individual members.
    #[doc(hidden)]
    #[must_use]
    pub fn outline(&self) -> &'static str {
        if self.is_unreachable() { "no member can be reached" } else { "no member completed the request in time" }
    }
}

impl std::error::Error for Unavailable {}

impl fmt::Display for Unavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.outline())?;
        for (number, member) in self.members.iter().enumerate() {
            let separator = if number == 0 { " (" } else { "; " };
            write!(f, "{separator}node {} at {}: {}", member.node, member.address, member.failure)?;
        }
        if self.members.is_empty() { Ok(()) } else { f.write_str(")") }
    }
}

/// Formats the error with its causes, because a list of failures has only one line per member.
fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text.push_str(": ");
        text.push_str(&cause.to_string());
        source = cause.source();
    }
    text
}

/// Describes the unexpected node that responded at a member's address. Id 0 means a member on an empty volume that
/// hasn't been admitted yet.
fn describe_responder(found: NodeId) -> String {
    match found {
        NodeId(0) => "a member waits there on an empty volume; see `blockraft members admit --help`".to_owned(),
        _ => format!("node {found} responds at that address"),
    }
}
