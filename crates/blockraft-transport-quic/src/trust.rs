//! The origin of a node's certificate, and what it means for a failed handshake.

use quinn::{ConnectionError, TransportErrorCode};
use rustls::AlertDescription;

/// Where the certificates of a cluster come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trust {
    /// An authority has issued them to nodes and clients.
    Issued,
    /// Each node derives the authority from a secret. There are no clients, and the owner sees only a `dyn Transport`.
    SharedSecret,
}

impl Trust {
    /// The warning for a handshake that failed, at either end, because the secrets differ.
    pub(crate) fn other_secret(self, error: &ConnectionError) -> Option<&'static str> {
        let code = match error {
            ConnectionError::TransportError(error) => error.code,
            ConnectionError::ConnectionClosed(close) => close.error_code,
            _ => return None,
        };
        let differs =
            self == Self::SharedSecret && code == TransportErrorCode::crypto(AlertDescription::UnknownCA.into());
        differs.then_some("the other end has another secret: give all members the same one")
    }
}
