//! Progress reports for large messages that are still in transit.

/// Progress of a large message on a slow link, where heartbeats and their replies are queued behind it.
///
/// A report only postpones timeouts. It never counts towards a vote, a commit or a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum MessageTransitProgress {
    /// Further bytes of a large append have arrived from the peer.
    AppendArriving,
    /// Further bytes of a large request to the leader have arrived from the peer.
    RequestArriving,
    /// The peer has confirmed receiving further bytes of a large message from this member.
    Confirmed,
}
