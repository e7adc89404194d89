//! Progress reports for large messages that are still in transit.

/// Progress of a large message on a slow link, where heartbeats and their replies are queued behind it.
///
/// A report only postpones timeouts. It never counts towards a vote, a commit or a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum MessageTransitProgress {
    /// More of an append has arrived from the peer.
    AppendArriving,
    /// More of a request to the leader has arrived from the peer.
    RequestArriving,
    /// The peer has confirmed that more of this member's message has arrived.
    Confirmed,
}
