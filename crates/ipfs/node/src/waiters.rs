//! The registry of callers that wait for the data plane to finish a put or a repair.

use blockraft_blocks::Multihash;
use blockraft_node_core::payloads::effect::PutFailure;
use blockraft_node_core::payloads::ticket::PutId;
use blockraft_peers::PendingRequests;

/// The callers that wait for a put or a block repair to finish. An entry is removed when its caller stops waiting.
#[derive(Debug, Default)]
pub(crate) struct PayloadWaiters {
    /// Puts whose blocks are being replicated to a quorum.
    pub(crate) puts: PendingRequests<PutId, Result<(), PutFailure>>,
    /// Reads that wait for a block's local copy to be repaired.
    pub(crate) repairs: PendingRequests<Multihash, RepairOutcome>,
}

/// How a repair ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RepairOutcome {
    Done,
    Failed,
}
