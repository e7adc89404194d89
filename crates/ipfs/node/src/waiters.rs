//! The registry of callers that wait for the data plane to finish a put or a repair.

use blockraft_blocks::Multihash;
use blockraft_node_core::payloads::effect::PutFailure;
use blockraft_node_core::payloads::ticket::PutId;
use blockraft_peers::PendingRequests;

/// The open puts and repairs. Every entry belongs to a waiting caller, and is removed when that caller stops waiting.
#[derive(Debug, Default)]
pub(crate) struct PayloadWaiters {
    /// Puts whose blocks are being replicated to a quorum.
    pub(crate) puts: PendingRequests<PutId, Result<(), PutFailure>>,
    /// Reads waiting for a good copy.
    pub(crate) repairs: PendingRequests<Multihash, RepairOutcome>,
}

/// How a repair ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RepairOutcome {
    Done,
    Failed,
}
