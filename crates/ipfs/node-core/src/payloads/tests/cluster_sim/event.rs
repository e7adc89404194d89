//! Operations in progress, to be completed later.

use blockraft_blocks::Multihash;

use super::log::Log;
use crate::payloads::message::ExchangeMessage;
use crate::payloads::ticket::{CatalogQueryId, PeerReadId, SnapshotExportId};
use crate::payloads::{BlockDescriptor, BulkTransferHeader, PendingProposalId, SnapshotChunk, SnapshotManifest};

#[derive(Clone, Debug)]
pub(super) struct Event {
    pub(super) node: usize,
    pub(super) boot: u64,
    pub(super) what: What,
}

#[derive(Clone, Debug)]
pub(super) enum What {
    Store(BlockDescriptor),
    Stat(Multihash),
    Delete(Multihash),
    List(Option<Multihash>, usize),
    Rows(CatalogQueryId, Vec<Multihash>),
    Serve {
        to: usize,
        serve: PeerReadId,
        ticket: blockraft_types::RemoteRequestId,
        name: Multihash,
    },
    /// A sync of the log, with the log's state at its beginning.
    Synced(Log),
    Compact(usize),
    Message {
        from: usize,
        link: u64,
        message: ExchangeMessage,
    },
    Bulk {
        from: usize,
        link: u64,
        header: BulkTransferHeader,
        payload: BlockDescriptor,
    },
    Forward {
        from: usize,
        named: BlockDescriptor,
    },
    OpenExport(SnapshotExportId),
    SendChunk {
        to: usize,
        export: SnapshotExportId,
        remote: blockraft_types::RemoteRequestId,
        after: Option<Multihash>,
        rows_max: usize,
    },
    Chunk {
        from: usize,
        link: u64,
        export: blockraft_types::RemoteRequestId,
        chunk: SnapshotChunk,
    },
    Import(SnapshotChunk),
    Seal(SnapshotManifest),
    Complete(SnapshotManifest),
    ClearImport,
    /// The reset of the durable log to the catalog's applied index.
    Reset(usize),
    Lead(u64, usize),
    Enter(PendingProposalId, Vec<BlockDescriptor>),
}
