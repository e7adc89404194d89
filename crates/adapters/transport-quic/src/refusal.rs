//! Reasons for closing a connection, each with a code on the wire and a name for logs.

use core::fmt;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use blockraft_transport::connections::OpenError;
use parking_lot::Mutex;
use quinn::{ApplicationClose, ConnectionError, TransportErrorCode, VarInt};

/// The reason why a connection was closed.
///
/// The reasons' numeric codes are part of the protocol and never change their meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum ConnectionCloseReason {
    /// The TLS handshake failed: the certificate is missing, has expired, or is from another authority or cluster, or
    /// the protocol is wrong.
    Handshake,
    /// A client certificate was used on a peer connection, or a node certificate on a client connection.
    WrongRole,
    /// The Hello can't be decoded, is too large, or didn't come in time.
    MalformedHello,
    /// The Hello names another cluster, node or incarnation than the certificate.
    HelloDisagrees,
    /// The two sides have no version in common.
    NoCommonVersion,
    /// The dialled address belongs to another node than expected.
    UnexpectedNode,
    /// The node id is already known with a different incarnation.
    OtherIncarnation,
    /// The node was removed from the cluster.
    Removed,
    /// The peer claims this node's own id.
    Identity,
    /// Both ends dialled at once, and the other connection is kept. This is not an error.
    Settled,
    /// Another connection of the same node took over. This is not an error.
    Replaced,
    /// The node is stopping, or has abandoned a dial. This is not an error.
    Closing,
    /// Accepting the connection would exceed a limit on the number of connections.
    TooMany,
    /// The other end sent something that no version of the protocol allows.
    ProtocolViolation,
    /// Another process is already running as the same node.
    Superseded,
    /// The key was revoked: only a certificate with a new key is accepted.
    LostKey,
    /// The other end supports only protocol versions that are older than ours.
    ///
    /// A release that doesn't know this code displays the close message instead, so older releases still show the
    /// upgrade advice.
    TooOld,
}

/// Counts refusals by reason and traces at most [`TRACES_PER_SECOND_MAX`] a second, so that an attacker can't fill a
/// disk.
#[derive(Debug)]
pub(crate) struct RefusalCounter {
    state: Mutex<RefusalCounts>,
}

impl ConnectionCloseReason {
    /// All reasons with their wire codes and names.
    const TABLE: [(Self, u32, &'static str); 17] = [
        (Self::Handshake, 1, "handshake"),
        (Self::WrongRole, 2, "wrong role"),
        (Self::MalformedHello, 3, "malformed hello"),
        (Self::HelloDisagrees, 4, "hello disagrees with certificate"),
        (Self::NoCommonVersion, 5, "no common version"),
        (Self::UnexpectedNode, 6, "unexpected node"),
        (Self::OtherIncarnation, 7, "other incarnation"),
        (Self::Removed, 8, "removed"),
        (Self::Identity, 9, "ourselves"),
        (Self::Settled, 10, "settled"),
        (Self::Replaced, 11, "replaced"),
        (Self::Closing, 12, "closing"),
        (Self::TooMany, 13, "too many"),
        (Self::ProtocolViolation, 14, "protocol violation"),
        (Self::Superseded, 15, "superseded"),
        (Self::LostKey, 16, "the key was reported as lost"),
        (Self::TooOld, 17, "release too old"),
    ];

    /// The reason's code on the wire.
    #[must_use]
    pub fn code(self) -> u32 {
        self.row().1
    }

    /// Returns the close reason as a short text, such as "wrong role".
    #[must_use]
    pub fn name(self) -> &'static str {
        self.row().2
    }

    /// Converts a QUIC close code to its reason; `None` if this release doesn't know the code.
    #[must_use]
    pub fn from_code(code: u64) -> Option<Self> {
        Self::TABLE.iter().find(|row| u64::from(row.1) == code).map(|row| row.0)
    }

    /// Whether the refusal indicates an error at either end, rather than a normal close.
    #[must_use]
    pub const fn is_fault(self) -> bool {
        !matches!(self, Self::Settled | Self::Replaced | Self::Closing)
    }

    pub(crate) fn close(self, connection: &quinn::Connection) {
        let text = self.advice().map_or_else(|| self.to_string(), |advice| format!("{self}: {advice}"));
        connection.close(VarInt::from_u32(self.code()), text.as_bytes());
    }

    fn advice(self) -> Option<&'static str> {
        (self == Self::TooOld).then_some(UPGRADE_ADVICE)
    }

    /// Why a connection ended, if either end gave a reason.
    pub(crate) fn of(error: &ConnectionError) -> Option<Self> {
        match error {
            ConnectionError::ApplicationClosed(ApplicationClose { error_code, .. }) => {
                Self::from_code(error_code.into_inner())
            }
            ConnectionError::TransportError(_) | ConnectionError::ConnectionClosed(_) => Some(Self::Handshake),
            ConnectionError::VersionMismatch
            | ConnectionError::Reset
            | ConnectionError::TimedOut
            | ConnectionError::LocallyClosed
            | ConnectionError::CidsExhausted => None,
        }
    }

    /// Classifies an error that ended a connection during the handshake. An end that timed out, or connected by another
    /// path, closes the connection without a TLS alert, and QUIC hides its reason until the handshake is over. Such a
    /// close counts as `Closing`.
    pub(crate) fn of_handshake(error: &ConnectionError) -> Self {
        match error {
            ConnectionError::ConnectionClosed(close) if close.error_code == TransportErrorCode::APPLICATION_ERROR => {
                Self::Closing
            }
            _ => Self::Handshake,
        }
    }

    /// Classifies a connection whose Hello exchange didn't finish, or whose other lane didn't arrive. A dropped
    /// connection counts as `Closing`, because a dialler that has connected by another path closes one lane with a
    /// reason and just drops the other.
    pub(crate) fn of_greeting(close: Option<ConnectionError>) -> Self {
        match close {
            Some(ConnectionError::ApplicationClosed(close)) if close.error_code == DROPPED => Self::Closing,
            Some(ConnectionError::LocallyClosed) => Self::Closing,
            Some(reason @ ConnectionError::ConnectionClosed(_)) => Self::of_handshake(&reason),
            reason => reason.as_ref().and_then(Self::of).unwrap_or(Self::MalformedHello),
        }
    }

    fn row(self) -> (Self, u32, &'static str) {
        let row = Self::TABLE.into_iter().find(|row| row.0 == self);
        row.expect("the table has a row for each reason, which a test checks")
    }
}

impl From<OpenError> for ConnectionCloseReason {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Settled { .. } => Self::Settled,
            OpenError::LocalId { .. } => Self::Identity,
            OpenError::Closed => Self::Closing,
        }
    }
}

impl fmt::Display for ConnectionCloseReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl RefusalCounter {
    pub(crate) fn new() -> Self {
        let state = RefusalCounts { counts: BTreeMap::new(), second: Instant::now(), traced: 0 };
        Self { state: Mutex::new(state) }
    }

    /// Counts a connection that this node refused, and logs it unless the rate limit is reached.
    pub(crate) fn note(&self, refusal: ConnectionCloseReason, remote: std::net::SocketAddr, detail: &dyn fmt::Debug) {
        let mut state = self.state.lock();
        *state.counts.entry(refusal).or_default() += 1;
        let now = Instant::now();
        if now.duration_since(state.second) >= Duration::from_secs(1) {
            state.second = now;
            state.traced = 0;
        }
        state.traced += 1;
        if state.traced > TRACES_PER_SECOND_MAX {
            return;
        }
        if refusal.is_fault() {
            tracing::warn!(%remote, reason = %refusal, ?detail, advice = refusal.advice(), "refused_connection");
        } else {
            tracing::debug!(%remote, reason = %refusal, ?detail, "refused_connection");
        }
    }

    pub(crate) fn counts(&self) -> BTreeMap<ConnectionCloseReason, u64> {
        self.state.lock().counts.clone()
    }
}

#[derive(Debug)]
struct RefusalCounts {
    counts: BTreeMap<ConnectionCloseReason, u64>,
    second: Instant,
    traced: u32,
}

/// What to do about members whose releases are too far apart for a rolling upgrade.
pub(crate) const UPGRADE_ADVICE: &str = "stop all members, and upgrade them together";

/// The error code with which quinn closes a connection that is dropped.
const DROPPED: VarInt = VarInt::from_u32(0);

/// Maximum number of refusals logged per second; further refusals are only counted.
const TRACES_PER_SECOND_MAX: u32 = 10;

#[cfg(test)]
mod tests;
