//! Where a cluster's certificates come from (a CA or a shared secret), and the causes of failed TLS handshakes.

use blockraft_types::ClusterId;
use quinn::{ConnectionError, TransportErrorCode};

/// Where the certificates of a cluster come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TrustSource {
    /// A certificate authority (CA) has issued the certificates of the nodes and clients.
    Issued,
    /// Each node derives the authority from a shared secret. There are no clients, and the application sees only a
    /// `dyn Transport`.
    SharedSecret,
}

impl TrustSource {
    /// Returns the warning to log if `error` shows that the two ends have different shared secrets.
    pub(crate) fn other_secret(self, error: &ConnectionError) -> Option<&'static str> {
        let differs = self == Self::SharedSecret && HandshakeFailure::of(error) == Some(HandshakeFailure::Untrusted);
        differs.then_some("the peer uses a different shared secret: give all members the same one, and change it with `Quic::also_accept`")
    }
}

/// The clusters that a peer's certificate may name: the node's own, and those of any further shared secrets, since the
/// cluster id is derived from the secret.
#[derive(Clone, Debug)]
pub(crate) struct AcceptedClusters {
    pub(crate) own: ClusterId,
    pub(crate) others: Vec<ClusterId>,
}

impl AcceptedClusters {
    pub(crate) fn contains(&self, cluster: ClusterId) -> bool {
        cluster == self.own || self.others.contains(&cluster)
    }
}

impl From<ClusterId> for AcceptedClusters {
    fn from(own: ClusterId) -> Self {
        Self { own, others: Vec::new() }
    }
}

/// Why a handshake failed, whichever end noticed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HandshakeFailure {
    /// A certificate has expired or isn't valid yet.
    NotValidNow,
    /// One end doesn't trust the other end's CA.
    Untrusted,
    /// The accepting end has too many handshakes under way.
    Busy,
}

impl HandshakeFailure {
    pub(crate) fn of(error: &ConnectionError) -> Option<Self> {
        let code = match error {
            ConnectionError::TransportError(error) => error.code,
            ConnectionError::ConnectionClosed(close) => close.error_code,
            _ => return None,
        };
        if code == TransportErrorCode::crypto(CERTIFICATE_EXPIRED) {
            Some(Self::NotValidNow)
        } else if UNTRUSTED.map(TransportErrorCode::crypto).contains(&code) {
            Some(Self::Untrusted)
        } else {
            (code == TransportErrorCode::CONNECTION_REFUSED).then_some(Self::Busy)
        }
    }
}

/// TLS's alert for a certificate that has expired or isn't valid yet.
const CERTIFICATE_EXPIRED: u8 = 45;

/// The TLS alerts for an unknown CA and for a bad signature. The latter results from a CA with a known name but a
/// different key.
const UNTRUSTED: [u8; 2] = [48, 51];
