//! A snapshot that is held open for another member.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_catalog::CatalogReader;
use blockraft_catalog::table::Table;
use blockraft_exchange::{Chunk, Manifest};
use blockraft_member::export_reader::ExportReader;
use blockraft_member::snapshot;
use blockraft_types::Membership;
use futures::future::{FutureExt, LocalFutureObj};
use tokio::sync::{mpsc, oneshot};

/// Production's [`ExportReader`]. It borrows a view of the table, so both live in a future.
#[derive(Debug)]
pub(super) struct OpenExport {
    requests: mpsc::UnboundedSender<Request>,
    reading: LocalFutureObj<'static, Option<()>>,
}

type Request = (Option<Multihash>, (usize, u64), oneshot::Sender<Option<Chunk>>);

impl OpenExport {
    pub(super) fn new(rows: CatalogReader<Arc<dyn Table>>, genesis: Membership) -> (Self, Option<Manifest>) {
        let (requests, mut asked) = mpsc::unbounded_channel::<Request>();
        let (ready, mut manifest) = oneshot::channel();
        let mut reading = LocalFutureObj::new(Box::pin(async move {
            let (version, held) = (rows.cluster_version().ok()?, rows.export().ok()?);
            ready.send(snapshot::manifest_of(held.manifest(), &genesis)).ok()?;
            let mut chunks = ExportReader::for_version(&held, version.value).ok()?;
            loop {
                let (after, (rows_max, payload_bytes_max), answer) = asked.recv().await?;
                answer.send(chunks.chunk(after, rows_max, payload_bytes_max).ok()?).ok()?;
            }
        }));
        (&mut reading).now_or_never();
        (Self { requests, reading }, manifest.try_recv().ok())
    }

    pub(super) fn chunk(&mut self, after: Option<Multihash>, limits: (usize, u64)) -> Option<Chunk> {
        let (answer, mut chunk) = oneshot::channel();
        // This fails once the future has ended, so an ended future is never polled.
        self.requests.send((after, limits, answer)).ok()?;
        (&mut self.reading).now_or_never();
        chunk.try_recv().ok()?
    }
}
