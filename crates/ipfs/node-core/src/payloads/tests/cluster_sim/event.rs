//! Operations in progress, to be completed later.

use blockraft_blocks::Multihash;

use super::log::Log;
use crate::payloads::message::ExchangeMessage;
use crate::payloads::ticket::{CheckTicket, ExportTicket, ServeTicket};
use crate::payloads::{BlockDescriptor, BulkHeader, ProposalTicket, SnapshotChunk, SnapshotManifest};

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
    Rows(CheckTicket, Vec<Multihash>),
    Serve {
        to: usize,
        serve: ServeTicket,
        ticket: blockraft_types::RemoteTicket,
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
        header: BulkHeader,
        payload: BlockDescriptor,
    },
    Forward {
        from: usize,
        named: BlockDescriptor,
    },
    OpenExport(ExportTicket),
    SendChunk {
        to: usize,
        export: ExportTicket,
        remote: blockraft_types::RemoteTicket,
        after: Option<Multihash>,
        rows_max: usize,
    },
    Chunk {
        from: usize,
        link: u64,
        export: blockraft_types::RemoteTicket,
        chunk: SnapshotChunk,
    },
    Import(SnapshotChunk),
    Seal(SnapshotManifest),
    Complete(SnapshotManifest),
    ClearImport,
    /// The reset of the durable log to the catalog's applied index.
    Reset(usize),
    Lead(u64, usize),
    Enter(ProposalTicket, Vec<BlockDescriptor>),
}
