//! Describes a failed dial for an operator.

use blockraft_transport::{ConnectFailure, PeerAddress};
use quinn::ConnectionError;

use crate::peer::handshake::DialError;
use crate::refusal::{ConnectionCloseReason, UPGRADE_ADVICE};
use crate::trust::{HandshakeFailure, TrustSource};

/// Describes the cause, or returns `None` if another connection superseded the dial.
pub(crate) fn describe(error: &DialError, address: &PeerAddress, trust: TrustSource) -> Option<ConnectFailure> {
    use ConnectFailure::{NotAdmitted, Other};
    use DialError::{RefusedByPeer, RefusedByUs};
    let another_node = || Some(Other(format!("another node responds at {address}")));
    let upgrade = |cause| Some(Other(format!("{cause}: {UPGRADE_ADVICE}")));
    let cause = match error {
        DialError::Lookup(_) | DialError::NoHost => "its name doesn't resolve",
        DialError::NotAdmitted => return Some(NotAdmitted),
        DialError::AddressReused => return another_node(),
        DialError::Connect(_) => return Some(Other(format!("this node's socket can't send to {address}"))),
        DialError::OtherIpVersion => {
            return Some(Other(format!(
                "this node's socket can't send to {address}: use either IPv4 or IPv6 addresses for all members"
            )));
        }
        DialError::TimedOut | DialError::Connection(ConnectionError::TimedOut) => {
            return Some(Other(format!("no response over UDP at {address}")));
        }
        DialError::Connection(error) => match (HandshakeFailure::of(error), trust) {
            (Some(HandshakeFailure::NotValidNow), _) => {
                "its certificate or this node's has expired or isn't valid yet, or a clock is wrong"
            }
            (Some(HandshakeFailure::Untrusted), TrustSource::SharedSecret) => "it uses a different shared secret",
            (Some(HandshakeFailure::Untrusted), TrustSource::Issued) => "it uses another cluster's secret or CA",
            (Some(HandshakeFailure::Busy), _) => "it has too many handshakes in progress",
            (None, _) => return Some(Other(format!("the handshake failed: {error}"))),
        },
        RefusedByPeer(refusal) | RefusedByUs(refusal) => match (refusal, matches!(error, RefusedByPeer(_))) {
            (ConnectionCloseReason::Settled | ConnectionCloseReason::Replaced, _) => return None,
            (ConnectionCloseReason::Closing, _) => "it is stopping",
            // Suggest an upgrade, because a peer whose release is too old refuses our dial with `NoCommonVersion` and
            // doesn't report its versions.
            (ConnectionCloseReason::NoCommonVersion, _) => {
                return Some(Other(format!(
                    "it has no protocol version in common with this node; if it runs an older release, {UPGRADE_ADVICE}"
                )));
            }
            (ConnectionCloseReason::TooOld, true) => return upgrade("this node's release is too old for it"),
            (ConnectionCloseReason::TooOld, false) => return upgrade("its release is too old"),
            (ConnectionCloseReason::UnexpectedNode | ConnectionCloseReason::Identity, _) => return another_node(),
            (ConnectionCloseReason::LostKey, true) => "it reports this node's key as revoked",
            (ConnectionCloseReason::LostKey, false) => "its key was revoked",
            (ConnectionCloseReason::OtherIncarnation, false) => "it runs on another data directory than the member's",
            (ConnectionCloseReason::Removed, false) => "it was removed from the cluster",
            (ConnectionCloseReason::Superseded, false) => "it runs on a copy of the member's data directory",
            (refusal, _) => match refusal.identity() {
                Some(reason) => reason.connect_failure(),
                None => return Some(Other(format!("the connection was refused: {refusal}"))),
            },
        },
    };
    Some(Other(cause.to_owned()))
}
