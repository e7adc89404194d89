//! The reasons why a dial fails.

use core::fmt;
use std::io;

use libp2p::TransportError;
use libp2p::swarm::DialError;

/// Why a dial failed. The variants are ordered from least to most informative, and if several addresses fail, the most
/// informative reason is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DialFailure {
    Unsupported,
    NotResolved,
    SilentDns,
    NotAllowed,
    Unreachable,
    Refused,
    Timeout,
    Tls,
    WebSocket,
    Handshake,
    OtherKey,
    OtherPeer,
    OwnId,
    Crowded,
}

pub(crate) fn reason(error: &DialError) -> String {
    DialFailure::of(error).to_string()
}

impl DialFailure {
    pub(crate) fn of(error: &DialError) -> Self {
        let at_address = |(_, error): &(_, TransportError<io::Error>)| match error {
            TransportError::MultiaddrNotSupported(_) => Self::Unsupported,
            TransportError::Other(error) => Self::of_io(error),
        };
        match error {
            DialError::LocalPeerId { .. } => Self::OwnId,
            DialError::NoAddresses => Self::Unsupported,
            DialError::WrongPeerId { .. } => Self::OtherPeer,
            DialError::Denied { .. } => Self::Crowded,
            DialError::Transport(errors) => errors.iter().map(at_address).max().unwrap_or(Self::Unsupported),
            DialError::Aborted | DialError::DialPeerConditionFalse(_) => Self::Unreachable,
        }
    }

    /// Classifies an I/O error. Unwraps nested errors recursively, since each boxed transport adds a wrapper.
    pub(crate) fn of_io(error: &io::Error) -> Self {
        let inner =
            error.get_ref().and_then(|inner| inner.downcast_ref().copied().or(inner.downcast_ref().map(Self::of_io)));
        inner.unwrap_or(match error.kind() {
            io::ErrorKind::ConnectionRefused => Self::Refused,
            io::ErrorKind::TimedOut => Self::Timeout,
            _ => Self::Unreachable,
        })
    }
}

impl fmt::Display for DialFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unsupported => "has no known TCP address",
            Self::NotResolved => "its name has no address in DNS",
            Self::SilentDns => "DNS did not respond to the lookup of its name",
            Self::NotAllowed => "its address is neither public nor in swarm_allow",
            Self::Unreachable => "can't be reached over TCP",
            Self::Refused => "refused the connection",
            Self::Timeout => "didn't respond to the dial",
            Self::Tls => "presented no TLS certificate from a public CA for its name",
            Self::WebSocket => "refused or redirected the request for a WebSocket",
            Self::Handshake => "failed the handshake: it may lack Noise or Yamux, or need its key in swarm_key_file",
            Self::OtherKey => "failed the handshake: check that it has the key of swarm_key_file",
            Self::OtherPeer => "another peer has its address",
            Self::OwnId => "is this node",
            Self::Crowded => "this node has too many connections",
        })
    }
}

impl core::error::Error for DialFailure {}

impl From<DialFailure> for io::Error {
    fn from(failure: DialFailure) -> Self {
        Self::other(failure)
    }
}
