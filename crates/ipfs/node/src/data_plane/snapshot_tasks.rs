//! Snapshot I/O between the catalog and the data plane: exports for other members, and imports on this node.
//!
//! The data plane decides, and this module does the work. A dedicated thread reads an export and holds the table's
//! view. An incoming snapshot is written separately from the live catalog state, to which entries are applied.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_catalog::{CatalogReader, ReadRowError, SnapshotImporter, Table};
use blockraft_node_core::member::export_reader::SnapshotExportReader;
use blockraft_node_core::member::snapshot::{SnapshotImportJob, manifest_of, perform};
use blockraft_node_core::payloads::ticket::SnapshotExportId;
use blockraft_node_core::payloads::{ExchangeInput, SnapshotChunk};
use blockraft_types::Membership;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tracing::{error, info};

use crate::driver::NodeDriver;
use crate::runtime;
use crate::simulation::BlockingWork;
use crate::work_tracker::DiskWorkGuard;

/// Snapshots held open for other members.
#[derive(Debug)]
pub(crate) struct OpenSnapshotExports {
    rows: CatalogReader<Arc<dyn Table>>,
    genesis: Membership,
    open: Mutex<BTreeMap<SnapshotExportId, UnboundedSender<ChunkRequest>>>,
    // Declared last, so that the storage handles are dropped before this guard reports the disk work as finished.
    work_token: DiskWorkGuard,
}

/// A request for the next chunk of a snapshot's catalog records.
#[derive(Debug)]
struct ChunkRequest {
    after: Option<Multihash>,
    rows_max: usize,
    payload_bytes_max: u64,
    reply: oneshot::Sender<SnapshotChunk>,
}

impl OpenSnapshotExports {
    pub(crate) const fn new(
        work_token: DiskWorkGuard,
        rows: CatalogReader<Arc<dyn Table>>,
        genesis: Membership,
    ) -> Self {
        Self { work_token, rows, genesis, open: Mutex::new(BTreeMap::new()) }
    }

    /// Opens an export on a dedicated thread, which ends when the export is closed or `self` is dropped. An export may
    /// live for long, so it takes no thread of the runtime.
    pub(crate) fn begin(&self, export: SnapshotExportId, driver: NodeDriver) {
        let (chunk_requests, asked) = unbounded_channel();
        let work_token = self.work_token.clone();
        let held = CatalogSnapshot { export, rows: self.rows.clone(), genesis: self.genesis.clone(), asked };
        let teller = driver.clone();
        match runtime::spawn_thread("snapshot", move || held.run(driver, work_token)) {
            Ok(()) => drop(self.open().insert(export, chunk_requests)),
            Err(error) => {
                error!(error = &error as &dyn std::error::Error, "snapshot_not_begun");
                let _ = teller.gate(ExchangeInput::ExportReady { export, manifest: None }.into());
            }
        }
    }

    /// Reads a chunk of catalog records from a snapshot export; `None` if the export is closed or can't be read.
    pub(crate) async fn read(
        &self,
        export: SnapshotExportId,
        after: Option<Multihash>,
        rows_max: usize,
        payload_bytes_max: u64,
    ) -> Option<SnapshotChunk> {
        let (reply, chunk) = oneshot::channel();
        self.open().get(&export)?.send(ChunkRequest { after, rows_max, payload_bytes_max, reply }).ok()?;
        chunk.await.ok()
    }

    pub(crate) fn close(&self, export: SnapshotExportId) {
        self.open().remove(&export);
    }

    fn open(&self) -> MutexGuard<'_, BTreeMap<SnapshotExportId, UnboundedSender<ChunkRequest>>> {
        // The lock needs no poisoning: a panic can't leave the map half updated.
        self.open.lock()
    }
}

/// The catalog's state at one moment, read on a dedicated thread.
#[derive(Debug)]
struct CatalogSnapshot {
    export: SnapshotExportId,
    rows: CatalogReader<Arc<dyn Table>>,
    genesis: Membership,
    asked: UnboundedReceiver<ChunkRequest>,
}

impl CatalogSnapshot {
    /// Keeps a view of the catalog open, and serves chunk requests from it until no sender is left. Blocks the thread.
    async fn run(self, driver: NodeDriver, _disk_work: DiskWorkGuard) {
        let Self { export, rows, genesis, mut asked } = self;
        runtime::delay(BlockingWork::Blocking).await;
        let held = rows.export();
        let manifest = held.as_ref().map(|held| manifest_of(held.manifest(), &genesis)).ok();
        // Ignore the error: a stopped driver sends no requests, so the loop below ends at once.
        let _ = driver.gate(ExchangeInput::ExportReady { export, manifest }.into());
        let responding = async {
            let held = held?;
            info!(position = %held.manifest().state.position, "gives_snapshot");
            let mut chunks = SnapshotExportReader::new(&held)?;
            while let Some(chunk_request) = asked.recv().await {
                chunk_request.respond_from(&mut chunks)?;
            }
            Ok::<_, ReadRowError>(())
        };
        if let Err(error) = responding.await {
            error!(error = &error as &dyn std::error::Error, "snapshot_unreadable");
        }
    }
}

impl ChunkRequest {
    fn respond_from(self, chunks: &mut SnapshotExportReader<'_>) -> Result<(), ReadRowError> {
        let Self { after, rows_max, payload_bytes_max, reply } = self;
        if let Some(chunk) = chunks.chunk(after, rows_max, payload_bytes_max)? {
            // Ignore a failed send: the caller may have stopped waiting for the chunk.
            let _ = reply.send(chunk);
        }
        Ok(())
    }
}

/// Imports snapshots, one after the other, until the queue is closed.
pub(crate) async fn import_all(
    // Keep this parameter first. Parameters are dropped in reverse order, so the guard reports the disk work as
    // finished only after the importer's storage handle is dropped.
    work_token: DiskWorkGuard,
    mut importer: SnapshotImporter<Arc<dyn Table>>,
    mut jobs: UnboundedReceiver<SnapshotImportJob>,
    driver: NodeDriver,
) {
    while let Some(job) = jobs.recv().await {
        let work_token = work_token.clone();
        let work = runtime::spawn_blocking(move || {
            let done = perform(&mut importer, job);
            (importer, done, work_token)
        });
        // Waiting for the job fails only if the runtime is shutting down, so stop importing.
        let Ok((lent, done, _disk_work)) = work.await else { return };
        importer = lent;
        match done {
            // Ignore a send error: if the driver has stopped, the snapshot is no longer needed.
            Ok(told) => drop(told.map(|input| driver.gate(input.into()))),
            Err(error) => {
                error!(error = &error as &dyn std::error::Error, "snapshot_not_written");
                return driver.fail_gate(Arc::new(error));
            }
        }
    }
}
