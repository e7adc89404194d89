//! Writes a DAG as a CAR file of version 1, depth first.

use std::io;
use std::sync::Arc;

use blockraft_blocks::{Block, Cid};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use thiserror::Error;
use tokio::io::{AsyncWrite, AsyncWriteExt};

use crate::access::{BlockAccess, BlockAccessError};
use crate::cat::CatError;
use crate::dag::car::CarEncoder;
use crate::dag::links::LinksLimits;
use crate::dag::walk::{DagWalk, DuplicatePolicy, UnknownCodecPolicy, VisitedBlock, WalkOptions};
use crate::download::download_block;
use crate::fetch::{AbsentBlock, FetchError};
pub use crate::walk::ExportedCidSet;
use crate::walk::{DagVisitError, WalkDriver, parking};
use crate::writing::WriteProgress;

/// A summary of a finished CAR export.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExportSummary {
    /// The number of blocks in the CAR file.
    pub blocks: u64,
    /// The length of the CAR file in bytes.
    pub bytes: u64,
}

/// Why an export failed. The file is incomplete.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ExportError {
    /// A block of the DAG is absent.
    #[error("the DAG is incomplete")]
    Absent(#[source] AbsentBlock),
    /// The DAG can't be read.
    #[error(transparent)]
    Visit(#[from] DagVisitError),
    /// The file can't be written.
    #[error("writing the CAR file")]
    Write(#[source] io::Error),
    /// An I/O error occurred in the [`ExportedCidSet`], or in a temporary file of the traversal.
    #[error("recording the exported blocks")]
    Record(#[source] io::Error),
}

/// Writes all blocks reachable from `roots`, each CID once, as Kubo does. Equal DAGs give equal files.
///
/// `file` gets small writes, so it should be buffered. Blocks with unknown codecs count as blocks without links. The
/// default traversal limits apply: 4 million blocks, and about 4 MiB of links per block. [`export_large`] has neither
/// limit.
///
/// # Errors
///
/// [`ExportError`]; the bytes so far aren't a complete file.
pub async fn export<A: BlockAccess + Clone>(
    access: A,
    roots: Vec<Cid>,
    file: impl AsyncWrite + Unpin,
    watch: &(dyn Fn(WriteProgress) + Send + Sync),
) -> Result<ExportSummary, ExportError> {
    write_dag(access, roots, file, LinksLimits::WIDE, None, watch).await
}

/// Writes the same file as [`export()`], for any number of blocks. The written CIDs are tracked in `record`, which must
/// be empty, instead of in memory.
///
/// If thousands of links are pending, they are kept in a temporary file.
///
/// # Errors
///
/// [`ExportError`]; the bytes so far aren't a complete file.
pub async fn export_large<A: BlockAccess + Clone>(
    access: A,
    roots: Vec<Cid>,
    file: impl AsyncWrite + Unpin,
    record: &mut dyn ExportedCidSet,
    watch: &(dyn Fn(WriteProgress) + Send + Sync),
) -> Result<ExportSummary, ExportError> {
    write_dag(access, roots, file, LinksLimits::NONE, Some(record), watch).await
}

/// Streams the same CAR file as [`export_large`] to a client that may be slow. As in
/// [`download`](crate::download::download()), the memory budget may reclaim buffered blocks.
#[doc(hidden)]
pub fn export_pieces<A: BlockAccess + Clone + 'static>(
    access: A,
    roots: Vec<Cid>,
) -> BoxStream<'static, Result<Bytes, ExportError>> {
    let (mut encoder, header) = CarEncoder::begin(&roots);
    let visits = parking(access.clone(), walk(roots, LinksLimits::NONE), DuplicatePolicy::Skipped);
    let sections = visits.map(move |visit| {
        let (cid, block) = block_of(visit)?;
        let name = *block.multihash();
        let [head, bytes] = encoder.section(&cid, block.into_bytes());
        let bytes = download_block(access.clone(), name, bytes).map_err(|error| match error {
            CatError::Fetch(FetchError::Absent(absent)) => ExportError::Absent(absent),
            CatError::Fetch(FetchError::Access(error)) => ExportError::Visit(error.into()),
            CatError::File(error) => ExportError::Visit(BlockAccessError::new("reading a block again", error).into()),
        });
        Ok::<_, ExportError>(stream::iter([Ok(head)]).chain(bytes))
    });
    stream::iter([Ok(header)]).chain(sections.try_flatten()).boxed()
}

fn walk(roots: Vec<Cid>, links: LinksLimits) -> DagWalk {
    let options = WalkOptions {
        unknown_codecs: UnknownCodecPolicy::Leaves,
        links,
        parallel: BLOCKS_AHEAD,
        ..WalkOptions::default()
    };
    DagWalk::new(roots, options).by_cid()
}

fn block_of(visit: Result<VisitedBlock, DagVisitError>) -> Result<(Cid, Block), ExportError> {
    match visit {
        Ok(VisitedBlock::Block { cid, block, .. }) => Ok((cid, block)),
        Ok(VisitedBlock::Missing { cid, .. }) => Err(ExportError::Absent(AbsentBlock { cid })),
        Err(DagVisitError::Record(error)) => {
            Err(ExportError::Record(Arc::try_unwrap(error).unwrap_or_else(io::Error::other)))
        }
        Err(error) => Err(error.into()),
    }
}

async fn write_dag<A: BlockAccess + Clone>(
    access: A,
    roots: Vec<Cid>,
    mut file: impl AsyncWrite + Unpin,
    links: LinksLimits,
    mut record: Option<&mut dyn ExportedCidSet>,
    watch: &(dyn Fn(WriteProgress) + Send + Sync),
) -> Result<ExportSummary, ExportError> {
    let (mut encoder, header) = CarEncoder::begin(&roots);
    file.write_all(&header).await.map_err(ExportError::Write)?;
    let mut visits = WalkDriver::new(access, walk(roots, links));
    if record.is_some() {
        visits = visits.spilling();
    }
    let mut done = WriteProgress::default();
    loop {
        let visit = match &mut record {
            Some(record) => visits.next_new(&mut **record).await,
            None => visits.next().await,
        };
        let Some(visit) = visit.transpose() else { break };
        let (cid, block) = block_of(visit)?;
        done.blocks += 1;
        done.bytes += block.bytes().len() as u64;
        for piece in encoder.section(&cid, block.into_bytes()) {
            file.write_all(&piece).await.map_err(ExportError::Write)?;
        }
        watch(done);
    }
    file.flush().await.map_err(ExportError::Write)?;
    Ok(ExportSummary { blocks: done.blocks, bytes: encoder.offset() })
}

/// The maximum number of blocks in flight.
const BLOCKS_AHEAD: usize = 64;
